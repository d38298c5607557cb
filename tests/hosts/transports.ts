// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes a container reachable from outside: over SSH, or as an agent of a Keeper. @module */

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import type { RunningFleet } from "../../soulstack/keeper/start_fleet.ts";
import { ADMIN, untilOnline } from "../keeper/agents.ts";
import type { Stack } from "../keeper/harness.ts";
import { startProcess } from "../keeper/processes.ts";
import { type Container, offerPackages } from "./container.ts";

const PORT = 9443;

/** Installs sshd, and returns an SSH configuration in which every host name leads to it. */
export async function prepareSsh(host: Container, at: (name: string) => string): Promise<string> {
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

/** Lets the container reach a port of this machine's loopback address at its own `PORT`. */
async function forward(stack: Stack, host: Container, port: number, inside: number): Promise<void> {
  const path = `${stack.folder}/${crypto.randomUUID().slice(0, 8)}.sock`;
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

/** Registers a container, and starts its agent with the unit of the Debian package. */
export async function enrolContainer(
  stack: Stack,
  fleet: RunningFleet,
  host: Container,
  sid: string,
  covens: string[] = [],
): Promise<void> {
  const { bootstrap_token } = await registerHost(fleet, ADMIN, { sid, covens, transport: "agent" });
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
}
