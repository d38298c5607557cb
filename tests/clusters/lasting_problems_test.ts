// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Faults that no change has caused, as a user sees them. Runs the recipe for a renumbered network
// of docs/operate/troubleshooting.md.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { readExample, splitCommands } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { within } from "../support/server_process.ts";
import { type Site, startSite } from "../support/site.ts";

async function openClient({ server }: Site, cleanup: AsyncDisposableStack) {
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  const shell = await openShell(endpoint, cleanup);
  const metrics = async (): Promise<string> => await (await fetch(`${endpoint}/metrics`)).text();
  return {
    home: shell.home,
    say: async (...args: string[]): Promise<string> => (await shell.ctl(args)).output,
    async run(...args: string[]): Promise<string> {
      const { output, isOk } = await shell.ctl(args);
      ok(isOk, output);
      return output;
    },
    /** Waits until this many machines have a problem. */
    until: (code: string, count: number) =>
      within(DEADLINE_MS, `${count} machines have ${code}`, async () => {
        const line = new RegExp(`^batuta_problems\\{.*code="${code}".*\\} (\\d+)$`, "m");
        return Number(line.exec(await metrics())?.[1] ?? 0) === count;
      }),
  };
}

Deno.test("after a renumbering, the recipe restores the quorum without a wipe", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup, 0);
  const machines = [1, 2, 3].map((index) =>
    site.startMachine({ hardware: hardwareOf("leases", index, { isLeased: true }) })
  );
  const { say, run, until } = await openClient(site, cleanup);
  for (const { uuid } of machines) await untilInventoried(site.state, uuid);
  await createCluster(site.state, machines.map(({ uuid }) => uuid));
  await run("cluster", "status", CLUSTER, "--wait");
  await within(DEADLINE_MS, "doctor names the leases", async () => {
    const output = await say("doctor");
    return [1, 2, 3].every((host) => output.includes(`--static-ip 10.5.0.${host}/24`));
  });
  const members = machines.map(({ disk }) => disk.etcdMemberId);

  await Promise.all(machines.map((machine) => machine.powerOff()));
  machines.forEach((machine, at) => machine.renumber(`10.9.0.${at + 1}`));
  machines.forEach((machine) => machine.powerOn());
  await until("EtcdPeerAddressChanged", 3);
  for (const args of [["explain"], ["explain", CLUSTER], ["doctor"], ["cluster", "status"]]) {
    const output = await say(...args);
    match(output, /was 10\.5\.0\.2, is now 10\.9\.0\.2/);
    doesNotMatch(output, /reboot or replace/);
  }

  machines.forEach((machine, at) => machine.renumber(`10.5.0.${at + 1}`));
  const names = new Map(machines.map(({ uuid }, at) => [`cp-${at + 1}`, uuid])).set(
    "prod",
    CLUSTER,
  );
  const commands = splitCommands(
    readExample("docs/operate/troubleshooting.md", "reboot cp-1 --force"),
  );
  strictEqual(commands.length, 4);
  for (const words of commands) await run(...words.slice(2).map((word) => names.get(word) ?? word));
  await until("EtcdPeerAddressChanged", 0);
  deepStrictEqual(machines.map(({ disk }) => disk.etcdMemberId), members);
  ok(machines.every(({ calls }) => !calls.has("Reset")));
});

Deno.test("a waiting service and a full /var are reported, hold nothing back, and clear", async () => {
  await using cleanup = new AsyncDisposableStack();
  const receiver = cleanup.use(startReceiver());
  const site = await startSite(cleanup, 0);
  const plane = site.startMachine({ hardware: hardwareOf("faults", 1) });
  const registered = await fetch(`${site.server.factory.url}/schematics`, {
    method: "POST",
    body: "customization: {systemExtensions: {officialExtensions: [siderolabs/tailscale]}}",
  });
  const worker = site.startMachine({
    hardware: hardwareOf("faults", 2),
    schematic: (await registered.json()).id,
    extensions: ["tailscale:v1.0.0"],
  });
  const { home, say, run, until } = await openClient(site, cleanup);
  const target = ["--type", "webhook", "--url", receiver.url, "--delay", "1s"];
  await run("notification", "create", "ops", ...target, "--events", "ActionRequired");
  for (const { uuid } of [plane, worker]) await untilInventoried(site.state, uuid);
  plane.fillVar(90);
  const plan = await run(
    ...["cluster", "create", CLUSTER, "--control-planes", plane.uuid, "--workers", worker.uuid],
    ...["--yes", "--no-wait"],
  );
  match(plan, /1 machine will not finish booting: the extension service "tailscale"/);
  await until("BootWaitsForService", 1);
  match(await say("explain", worker.uuid), /ext-tailscale: "Waiting for extension service config"/);
  const fix =
    "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: tailscale, environment: [A=b]}";
  await Deno.writeTextFile(`${home}/vpn.yaml`, fix);
  await run("patch", "create", "vpn", "--cluster", CLUSTER, "--file", `${home}/vpn.yaml`, "--yes");
  await until("BootWaitsForService", 0);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(site.state));

  await until("NodePressure", 1);
  await until("VarFillingUp", 1);
  match(await run("cluster", "status", CLUSTER, "--wait"), /! the Node has DiskPressure/);
  for (const args of [["explain"], ["explain", CLUSTER], ["doctor"]]) {
    const output = await say(...args);
    for (const text of [/DiskPressure/, /\/var is 90% full/]) match(output, text);
    doesNotMatch(output, /DHCP/);
  }
  await within(
    DEADLINE_MS,
    "the notification arrives",
    () => Promise.resolve(receiver.accepted.some(({ body }) => body.includes("DiskPressure"))),
  );
  plane.fillVar(20);
  await until("NodePressure", 0);
});

Deno.test("old boot media fail the plan, and a pinned installer shows as the running version", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup, 0);
  const old = site.startMachine({ hardware: hardwareOf("media", 1), talosVersion: "v1.10.9" });
  const machine = site.startMachine({ hardware: hardwareOf("media", 2) });
  const { say, run, until } = await openClient(site, cleanup);
  for (const { uuid } of [old, machine]) await untilInventoried(site.state, uuid);
  const create = ["cluster", "create", CLUSTER, "--talos", "1.12.11", "--yes", "--no-wait"];
  match(
    await say(...create, "--control-planes", old.uuid),
    /Talos 1\.10 on the boot media would refuse .*boot from media with Talos 1\.12/s,
  );
  const patch = 'machine: {install: {image: "registry.example/installer:v1.12.4"}}';
  const pinned = [...create, "--control-planes", machine.uuid, "--patch", patch];
  const refusal = await say(...pinned);
  match(refusal, /would run Talos 1\.12\.4, not 1\.12\.11[^]*nothing was changed/);
  await run(...pinned, "--accept-risk", /--accept-risk (\S+)/.exec(refusal)?.[1] ?? "");
  await until("TalosVersionDiffers", 1);
  match(
    await run("cluster", "status", CLUSTER, "--wait"),
    /\(Talos 1\.12\.4 instead of 1\.12\.11,/,
  );
  match(await run("cluster", "show", CLUSTER), /runs Talos 1\.12\.4/);
});
