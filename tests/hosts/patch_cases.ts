// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests the example that patches hosts, and the tasks that restart the agent. The container really
 * reboots, while `soulctl` and the Keeper run outside of it.
 *
 * @module
 */

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { expect, openFolder, task } from "../../soulstack/soul/testing.ts";
import { ended, FAST_TIMINGS, readFolder, succeeds } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import { assertShown } from "../support/manual_output.ts";
import { BATUTA } from "../support/program.ts";
import type { Cases, Container } from "./container.ts";
import { failEachTask } from "./failing_tasks.ts";
import { enrolContainer, prepareSsh } from "./transports.ts";

const EXAMPLE = join(ROOT, "docs/examples/patch");
const BOOT = "cut -d' ' -f22 /proc/1/stat";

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

async function checkSoulctl(host: Container, config: string, inventory: string): Promise<void> {
  Deno.writeTextFileSync(inventory, "a\nb\n[all:vars]\nsoul_path=/usr/local/bin/batuta\n");
  const patch = (folder: string) =>
    runProgram([
      ...[...BATUTA, "soulctl", "apply", folder, "patch", "-I", inventory, "--ssh-config", config],
      // The upgrade breaks the first host, so that the second must not be touched.
      ...[
        "--agent-executable",
        "/bin/true",
        "-i",
        "health_check=test ! -e /opt/broken -o -e /run/reboot-required",
      ],
    ], { env: { ...Deno.env.toObject(), XDG_STATE_HOME: `${inventory}.state` } });
  const said = async (folder: string) => (await patch(folder)).stdout;
  await failEachTask("patch", ["Check the host's health", "Upgrade all packages"], said);
  // As with a full /boot, the package stays half configured until the cause is removed.
  await host.sh("touch /opt/full");
  for (let run = 0; run < 2; run++) match(await said(EXAMPLE), /^failed +a +Upgrade all/m);
  await host.sh("rm /opt/full");
  await failEachTask("patch", [
    "Note a new version of the agent",
    "Find out whether a reboot is needed",
    "Reboot",
  ], said);
  strictEqual(await host.sh("dpkg --audit; dpkg-query -W kernel"), "kernel\t2");
  const { code, stdout, stderr } = await patch(EXAMPLE);
  strictEqual(code, 1, stdout + stderr);
  match(stdout, /^changed +a +Reboot\n +reboot the host\n[^]*^failed +a +Check the host's health/m);
  match(stdout, /^skipped +b +Upgrade all packages/m);
  const named = stdout.replace(/^(\w+ +)a /gm, "$1web-1 ").replace(/^(\w+ +)b /gm, "$1web-2 ");
  assertShown("docs/soul-stack/patching.md", "reboot the host", named);
  await host.sh("rm /opt/broken; test ! -e /run/reboot-required");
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
  await enrolContainer(stack, fleet, host, sid);
  await admin("incarnation.create", { name: "web", service: "patch", hosts: [{ sid }] });
  const input = { health_check: "true" };
  const start = async () =>
    (await admin("incarnation.run", { name: "web", scenario: "patch", input })).apply_id;
  const patch = async () => {
    const apply_id = await start();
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
  const refusal = "/run/systemd/system/soul.service.d/refuse.conf";
  await host.sh(
    String.raw`printf '[Unit]\nRefuseManualStop=yes\n' | install -D /dev/stdin ${refusal}
    systemctl daemon-reload`,
  );
  match((await ended(stack, await start())).error, /"Start the new version of the agent" failed/);
  await host.sh(`rm ${refusal}; systemctl daemon-reload`);
  await admin("incarnation.unlock", { name: "web", reason: "the unit is repaired" });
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
  async "core.pkg.upgraded names an upgrade that is kept back"(host) {
    await offer(host, "kernel", 1);
    await offer(host, "kernel", 2);
    await host.sh("echo 'Depends: absent' >>/opt/updates/Packages");
    const [event] = await host.apply([task("pkg.upgraded", {})]);
    deepStrictEqual(event?.registerData?.kept_back, ["kernel"]);
    match(String(event?.warnings), /kept back.*: kernel/);
  },

  async "core.pkg reports the work that a failure leaves half done"(host) {
    await offer(host, "kernel", 1);
    await offer(host, "kernel", 2, "echo No space left >&2; exit 1");
    const [failed] = await expect(host, "failed", [task("pkg.upgraded")]);
    deepStrictEqual(failed?.changes, ["may be partly done: upgrade kernel"]);
    match(String(failed?.error?.message), /code 100:\n[^]*^std\w+: No space left$/m);
    const others = [task("pkg.installed", { name: "bash" }), task("pkg.absent", { name: "none" })];
    for (const { warnings } of await expect(host, "ok ok", others)) {
      match(String(warnings), /half installed: kernel/);
    }
  },

  async "the patch example upgrades, reboots and waits, and stops at an unhealthy host"(host) {
    using folder = openFolder();
    const config = await prepareSsh(host, folder.at);
    await offer(host, "kernel", 1);
    await offer(host, "kernel", 2, "[ ! -e /opt/full ] && touch /run/reboot-required /opt/broken");
    await checkSoulctl(host, config, folder.at("hosts"));
    await checkKeeper(host, config);
  },
};
