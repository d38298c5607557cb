// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests the example that patches hosts, and the tasks that restart the agent. The container really
 * reboots, while `soulctl` and the Keeper run outside of it.
 *
 * @module
 */

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { ADMIN, FAST_TIMINGS, readFolder, succeeds, untilOnline } from "../keeper/agents.ts";
import { type Stack, startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import { startProcess } from "../keeper/processes.ts";
import { BATUTA } from "../support/program.ts";
import { type Cases, type Container, offerPackages } from "./container.ts";

const EXAMPLE = join(ROOT, "docs/examples/patch");
const BOOT = "cut -d' ' -f22 /proc/1/stat";
const PORT = 9443;

/** Makes a package the only one that apt is offered. Its installation runs `postinst`. */
function offer(host: Container, name: string, version: number, postinst = ":"): Promise<string> {
  return host.sh(String.raw`mkdir -p /opt/updates /opt/p/DEBIAN; cd /opt/updates
    printf 'Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: t\nDescription: t\n' >/opt/p/DEBIAN/control
    printf '#!/bin/sh\n%s\n' '${postinst}' >/opt/p/DEBIAN/postinst; chmod 755 /opt/p/DEBIAN/postinst
    f=${name}${version}.deb; dpkg-deb -Znone -b /opt/p $f
    { cat /opt/p/DEBIAN/control; printf "Filename: ./$f\nSize: $(stat -c %s $f)\nSHA256: $(sha256sum $f | cut -c-64)\n"; } >Packages
    rm -rf /var/lib/apt/lists/*
    echo 'deb [trusted=yes] file:/opt/updates ./' >/etc/apt/sources.list
    [ ${version} != 1 ] || dpkg -i $f`);
}

/** Installs sshd, and returns an SSH configuration in which every host name leads to it. */
async function prepareSsh(host: Container, at: (name: string) => string): Promise<string> {
  await offerPackages(host);
  const key = await host.sh(String.raw`printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod +x /usr/sbin/policy-rc.d; install -D -m 600 /dev/null /etc/ssh/ssh_host_rsa_key
    DEBIAN_FRONTEND=noninteractive apt-get -qq install openssh-server >/dev/null
    echo 'HostKey /etc/ssh/ssh_host_ed25519_key' >/etc/ssh/sshd_config
    printf '#!/bin/sh\nmkdir -p /run/sshd; exec /usr/sbin/sshd -i\n' >/opt/sshd; chmod +x /opt/sshd
    ssh-keygen -q -t ed25519 -N '' -f /opt/key; install -D /opt/key.pub ~/.ssh/authorized_keys; cat /opt/key`);
  Deno.writeTextFileSync(at("key"), `${key}\n`, { mode: 0o600 });
  Deno.writeTextFileSync(
    at("known"),
    `* ${await host.sh("cat /etc/ssh/ssh_host_ed25519_key.pub")}\n`,
  );
  Deno.writeTextFileSync(
    at("config"),
    `ProxyCommand ${host.enter.join(" ")} /opt/sshd\nUser root\nKexAlgorithms curve25519-sha256
    IdentityFile ${at("key")}\nUserKnownHostsFile ${at("known")}\n`,
  );
  return at("config");
}

async function checkSoulctl(host: Container, config: string, inventory: string): Promise<void> {
  Deno.writeTextFileSync(inventory, "a\nb\n[all:vars]\nsoul_path=/usr/local/bin/batuta\n");
  const { code, stdout, stderr } = await runProgram([
    ...[...BATUTA, "soulctl", "apply", EXAMPLE, "patch", "-I", inventory, "--ssh-config", config],
    // The upgrade breaks the first host, so that the second must not be touched.
    ...["--agent-executable", "/bin/true", "-i", "health_check=test ! -e /opt/broken"],
  ], { env: Deno.env.toObject() });
  strictEqual(code, 1, stdout + stderr);
  match(stdout, /^changed +a +Reboot\n +reboot the host\n[^]*^failed +a +Check the host's health/m);
  match(stdout, /^skipped +b +Upgrade all packages/m);
  await host.sh("rm /opt/broken; test ! -e /run/reboot-required");
}

/** Lets the container reach a port of this machine's loopback address at its own `PORT`. */
async function forward(stack: Stack, host: Container, port: number, inside: number): Promise<void> {
  const path = `${stack.folder}/${inside}.sock`;
  const server = createServer((socket) => {
    const other = connect(port, "127.0.0.1");
    for (const [from, to] of [[socket, other], [other, socket]] as const) {
      from.on("error", () => {}).on("close", () => to.destroy()).pipe(to);
    }
  });
  await once(server.listen(path), "listening");
  stack.defer(() => void server.close());
  const relay = `const listener = Deno.listen({ hostname: "127.0.0.1", port: ${inside} });
    console.error("listening");
    for await (const a of listener) {
      const b = await Deno.connect({ transport: "unix", path: ${JSON.stringify(path)} });
      Promise.allSettled([a.readable.pipeTo(b.writable), b.readable.pipeTo(a.writable)]);
    }`;
  await startProcess(stack, [...host.enterNetwork, Deno.execPath(), "eval", relay]).says(
    /listening/,
  );
}

async function checkKeeper(host: Container, ssh_config_file: string): Promise<void> {
  await using stack = await startStack();
  const push = { ssh_config_file, identities: { default: { ssh_config: true } } };
  const { fleet, url } = await stack.startKeeper("a", {
    timings: { look: FAST_TIMINGS.timings.look },
    push,
  });
  const [admin, sid] = [byRest(url, stack.token), "a.test"];
  await stack.register("patch", readFolder(EXAMPLE));
  const { bootstrap_token } = await registerHost(fleet, ADMIN, { sid, transport: "agent" });
  await host.sh("ip link set lo up");
  await forward(stack, host, fleet.ports.bootstrap, PORT - 1);
  await forward(stack, host, fleet.ports.eventStream, PORT);
  await host.copyIn(stack.caFile, "/opt/ca.pem");
  await host.copyIn(
    join(ROOT, "scripts/deb/soul/soul.service"),
    "/etc/systemd/system/soul.service",
  );
  await host.sh(
    `mkdir -p /etc/soul; sed -i s,/usr/bin/,/usr/local/bin/, /etc/systemd/system/soul.service
    echo '{sid: ${sid}, keeper: {endpoints: [{host: 127.0.0.1}], tls: {ca: /opt/ca.pem}}}' >/etc/soul/soul.yml
    SOUL_BOOTSTRAP_TOKEN='${bootstrap_token}' batuta soul init
    systemctl add-wants ready.service soul.service; systemctl start soul`,
  );
  await untilOnline(fleet, sid);
  await admin("incarnation.create", { name: "web", service: "patch", hosts: [{ sid }] });
  const patch = async () => {
    const input = { health_check: "true" };
    const { apply_id } = await admin("incarnation.run", { name: "web", scenario: "patch", input });
    await succeeds(stack, apply_id);
    const rows = await stack.sql`
      select module from task_results where run = ${apply_id} and status = 'changed' order by id`;
    return rows.at(-1)?.module;
  };
  const identify = () =>
    host.sh(`${BOOT}; systemctl show -p InvocationID soul`).then((text) => text.split("\n"));
  const [boot, agent] = await identify();
  await offer(host, "batuta", 1);
  await offer(host, "batuta", 2);
  strictEqual(await patch(), "core.agent.restarted");
  const after = await identify();
  deepStrictEqual([after[0] === boot, after[1] === agent], [true, false]);
  for (const [version, transport] of [[3, "agent"], [4, "ssh"]] as const) {
    const before = await host.sh(BOOT);
    await admin("soul.transport", { sid, transport });
    await admin("soul.ssh-target.update", { sid, soul_path: "/usr/local/bin/batuta" });
    await offer(host, "kernel", version, "touch /run/reboot-required");
    strictEqual(await patch(), "core.host.rebooted");
    notStrictEqual(await host.sh(BOOT), before);
  }
  strictEqual(await patch(), undefined);
}

export const PATCH_CASES: Cases = {
  async "the patch example upgrades, reboots and waits, and stops at an unhealthy host"(host) {
    using folder = openFolder();
    const config = await prepareSsh(host, folder.at);
    await offer(host, "kernel", 1);
    await offer(host, "kernel", 2, "touch /run/reboot-required /opt/broken");
    await checkSoulctl(host, config, folder.at("hosts"));
    await checkKeeper(host, config);
  },
};
