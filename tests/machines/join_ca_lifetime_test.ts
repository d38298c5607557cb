// SPDX-License-Identifier: AGPL-3.0-or-later

// A machine keeps the built-in join CA through its installation, its upgrades and its wipe.
// @tier full

import { deepStrictEqual, doesNotMatch, match, notStrictEqual, ok } from "node:assert/strict";
import { zstdDecompressSync } from "node:zlib";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import {
  createResource,
  ctl,
  listResources,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { PACE, setVersion } from "../support/talos_site.ts";
import { unprotect } from "../support/unprotect.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Step as Step } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";

/** The offered versions of Talos, each with its Kubernetes. A cluster starts with the first. */
const VERSIONS: Readonly<Record<string, readonly string[]>> = {
  "1.9.6": ["1.32.3"],
  "1.10.9": ["1.32.3"],
  "1.11.5": ["1.34.1"],
  "1.11.6": ["1.34.1", "1.32.3"],
  "1.12.11": ["1.34.1"],
  "1.13.10": ["1.34.1"],
  "1.14.9": ["1.34.1"],
  "1.15.0": ["1.34.1"],
};

async function startSite(cleanup: AsyncDisposableStack) {
  const server = cleanup.use(await startServerProcess({ joinScheme: "https", versions: VERSIONS }));
  const world = createWorld();
  const run = (line: string, ...more: string[]) => ctl(server, ...line.split(" "), ...more);
  const must = async (line: string, ...more: string[]): Promise<string> => {
    const [code, output] = await run(line, ...more);
    deepStrictEqual(code, 0, `${line}: ${output}`);
    return output;
  };
  const statusOf = async ({ uuid }: EmulatedMachine) =>
    (await findResource(server.state, MachineStatus, uuid))?.spec;
  const boot = async (talos: string, options: Partial<MachineOptions> = {}) => {
    const all = { talosVersion: `v${talos}`, pace: PACE, bindAddress: "127.0.0.1", ...options };
    const machine = cleanup.use(startTestMachine(server, world, all));
    await untilInventoried(server.state, machine.uuid);
    return machine;
  };
  const untilRuns = (talos: string, count: number) =>
    within(DEADLINE_MS, `the cluster runs Talos ${talos}`, async () => {
      const done = (await listResources(server.state, MachineUpgrade))
        .filter(({ spec }) => spec.installed?.version === talos && spec.step === Step.NONE);
      return done.length === count && await isReady(server.state);
    });
  const create = async (talos: string, ...machines: EmulatedMachine[]) => {
    const ids = machines.map(({ uuid }) => uuid);
    await createCluster(
      server.state,
      ids.slice(0, 1),
      ids.slice(1),
      undefined,
      talos,
      VERSIONS[talos]?.[0],
    );
    await createResource(server.state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
    await untilRuns(talos, ids.length);
    await unprotect(server.state, CLUSTER);
  };
  const untilFree = (machine: EmulatedMachine) =>
    within(DEADLINE_MS, "the wiped machine is back", async () => {
      const status = await statusOf(machine);
      return status?.connected === true && status.maintenance && status.cluster === "";
    });
  return { server, run, must, statusOf, boot, create, untilRuns, untilFree };
}

type Site = Awaited<ReturnType<typeof startSite>>;

/** The inline configuration of the default boot entry. */
function inlineConfigOf({ installation }: EmulatedMachine): string {
  const packed = /talos\.config\.inline=(\S+)/.exec(installation?.kernelArgs ?? "")?.[1];
  return packed ? zstdDecompressSync(Uint8Array.fromBase64(packed)).toString() : "";
}

/** Boots a machine that gets no CA into its configuration's kernel arguments, as with release 0.7.0. */
async function bootWithoutArguments(site: Site, cleanup: AsyncDisposableStack, talos: string) {
  const { config } = await createClient(ManagementService, site.server.channel)
    .getMachineJoinConfig({});
  const options = { hostname: "127.0.0.1", port: 0, onListen: () => {} };
  const { addr } = cleanup.use(Deno.serve(options, () => new Response(config)));
  return await site.boot(talos, { kernelArgs: `talos.config=http://127.0.0.1:${addr.port}/` });
}

/** Leaves on GRUB's command line what Talos's installer copies from the server's boot media. */
async function dropJoinCa(site: Site, machine: EmulatedMachine): Promise<void> {
  ok(machine.disk.installation);
  const kernelArgs = site.server.kernelArgs.replace(/ talos\.config\.inline=\S+/, "");
  machine.disk.installation = { ...machine.disk.installation, kernelArgs };
  machine.reboot();
  await within(DEADLINE_MS, "the machine has rebooted", async () => {
    const status = await site.statusOf(machine);
    return /^(?!.*talos\.config).*siderolink\.api=/.test(status?.kernelCmdline ?? "") &&
      machine.view().isReady;
  });
}

Deno.test("a machine without the CA is named, and not wiped until an upgrade has repaired it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const [plane, worker] = [
    await site.boot("1.11.5"),
    await bootWithoutArguments(site, cleanup, "1.11.5"),
  ];
  await site.create("1.11.5", plane, worker);
  const { config } = worker;
  await dropJoinCa(site, worker);
  const [, diagnosis] = await site.run("doctor");
  match(diagnosis, new RegExp(`\\s${worker.view().hostname}: the kernel arguments lack`));
  ok(!diagnosis.includes(plane.view().hostname), diagnosis);
  match(await site.must(`machine wipe ${worker.uuid} --yes --no-wait`), /wipe will be\s+held/);
  let advice = "";
  await within(DEADLINE_MS, "the wipe is held", async () => {
    [, advice] = await site.run("explain one");
    return advice.includes("MachineCannotRejoin");
  });
  deepStrictEqual([worker.calls.get("Reset"), worker.config], [undefined, config]);
  await site.must(`${/batuta ctl (machine wipe \S+ --cancel)/.exec(advice)?.[1]} --yes`);
  await site.must("cluster upgrade one --talos 1.11.6 --yes");
  match(inlineConfigOf(worker), /name: batuta-join/);
  doesNotMatch((await site.run("doctor"))[1], /join CA/);
  await site.must(`machine wipe ${worker.uuid} --yes`);
  await site.untilFree(worker);
});

Deno.test("a cluster's deletion holds a machine without the CA until it is released", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const machine = await site.boot("1.10.9");
  await site.create("1.10.9", machine);
  // Talos 1.10 has no resource with its command line.
  await dropJoinCa(site, machine);
  match(await site.must("cluster delete one --yes --no-wait"), /wipe will be\s+held/);
  let advice = "";
  await within(DEADLINE_MS, "the wipe is held", async () => {
    [, advice] = await site.run("explain one");
    return advice.includes("MachineCannotRejoin");
  });
  deepStrictEqual(machine.calls.get("Reset"), undefined);
  await site.must(`${/batuta ctl (machine release [\w-]+)/.exec(advice)?.[1]} --yes`);
  await within(
    DEADLINE_MS,
    "the cluster is gone",
    async () => await findResource(site.server.state, Cluster, "one") === undefined,
  );
  await machine.until(({ stage }) => stage === "maintenance");
  deepStrictEqual(machine.disk.config, undefined);
});

Deno.test("kernel arguments keep the CA, and are refused if they would cut it off", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const machine = await site.boot("1.12.11");
  await site.create("1.12.11", machine);
  const long = `a=${"x".repeat(1_000)}`;
  const [code, refusal] = await site.run(`cluster set one --yes --kernel-args ${long}`);
  notStrictEqual(code, 0);
  match(refusal, /CommandLineTooLong/);
  const file = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  const patch = async (arg: string): Promise<string> => {
    const install = { grubUseUKICmdline: false, extraKernelArgs: [arg] };
    await Deno.writeTextFile(file, JSON.stringify({ machine: { install } }));
    return `patch create args --cluster one --yes --file ${file}`;
  };
  const [patchCode, patchRefusal] = await site.run(await patch(long));
  notStrictEqual(patchCode, 0);
  match(patchRefusal, /shorten\s+machine\.install\.extraKernelArgs/);
  await site.must(await patch("nosmt"));
  await site.must("cluster upgrade one --talos 1.13.10 --yes");
  match(machine.installation?.kernelArgs ?? "", /^nosmt /);
  await site.must("cluster delete one --yes");
  await site.untilFree(machine);
});

const LIVES: readonly [name: string, versions: string[], options?: Partial<MachineOptions>][] = [
  ["GRUB, Talos 1.11", ["1.11.6"]],
  ["GRUB, from Talos 1.9 to 1.10", ["1.9.6", "1.10.9"]],
  ["GRUB, from Talos 1.11 to 1.15", ["1.11.6", "1.12.11", "1.13.10", "1.14.9", "1.15.0"]],
  ["GRUB with the UKI's command line", ["1.13.10", "1.14.9", "1.15.0"]],
  ["systemd-boot", ["1.10.9", "1.11.6"], { isUefi: true }],
  ["Secure Boot", ["1.11.5", "1.11.6"], { hasSecureBootMedia: true }],
];

for (const [name, [first = "", ...later], options] of LIVES) {
  Deno.test(`a wiped machine returns: ${name}`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const site = await startSite(cleanup);
    // Secure Boot media that no factory has signed would wait for an approval.
    const upload = { method: "POST", body: "customization: {}" };
    const { id } = await (await fetch(`${site.server.factory.url}/schematics`, upload)).json();
    const machine = await site.boot(first, { schematic: id, ...options });
    await site.create(first, machine);
    match(inlineConfigOf(machine), /name: batuta-join/);
    for (const version of later) {
      await setVersion(site.server, version);
      await site.untilRuns(version, 1);
      deepStrictEqual(machine.view().version, `v${version}`);
      match(inlineConfigOf(machine), /name: batuta-join/);
    }
    doesNotMatch(inlineConfigOf(machine), /jointoken/);
    await unprotect(site.server.state, CLUSTER);
    await site.server.state.teardown(refOf(Cluster, CLUSTER), { owner: "" });
    await site.untilFree(machine);
  });
}
