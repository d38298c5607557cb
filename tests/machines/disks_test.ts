// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A real server installs on emulated machines whose disks hold data.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { type DiskHardware, type ForeignContent, hardwareOf } from "../../lab/hardware.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, within } from "../support/server_process.ts";
import { PACE } from "../support/talos_site.ts";

const CEPH: ForeignContent = { kind: "whole", signature: "bluestore" };

function disk(name: string, gigabytes: number, content?: ForeignContent): DiskHardware {
  return {
    name,
    sizeBytes: gigabytes * 1e9,
    transport: "sata",
    model: "PM893",
    serial: name,
    content,
  };
}

async function startSite(talos: string) {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await startServerProcess({ versions: { [talos]: ["1.34.1"] } }));
  const world = createWorld();
  const start = (index: number, ...disks: DiskHardware[]) =>
    stack.use(
      startTestMachine(server, world, {
        pace: PACE,
        talosVersion: `v${talos}`,
        hardware: hardwareOf("disks", index, { disks }),
      }),
    );
  const plane = start(
    1,
    disk("sda", 100, CEPH),
    disk("sdb", 50, { kind: "unreadable" }),
    disk("sdc", 900),
  );
  const worker = start(2, disk("sda", 100, { kind: "mbr", partitions: ["ext4"] }));
  const spare = start(3, disk("sda", 100, { kind: "gpt", partitions: ["vfat", "ext4"] }));
  for (const { uuid } of [plane, worker, spare]) await untilInventoried(server.state, uuid);
  const run = async (exitCode: number, ...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, exitCode, output);
    return output;
  };
  return Object.assign(stack.move(), { server, plane, worker, spare, run, talos });
}

/** Creates a cluster without a plan, as omnictl does. */
async function install(
  { server: { state }, plane, worker, run, talos }: Awaited<ReturnType<typeof startSite>>,
): Promise<void> {
  await createCluster(state, [plane.uuid], [worker.uuid], undefined, talos);
  const listRisks = async () =>
    (await findResource(state, ClusterRiskStatus, CLUSTER))?.spec.risks ?? [];
  // The control plane has been used, so its disk of an unknown format needs consent too.
  await within(DEADLINE_MS, "both disks are risks", async () => (await listRisks()).length === 2);
  deepStrictEqual([plane.installation, worker.installation], [undefined, undefined]);
  const proposed = (await listRisks()).find(({ machines }) => machines.includes(plane.uuid));
  await run(0, "rollout", "approve", proposed?.id ?? "");
  await within(DEADLINE_MS, "the control plane runs", () => plane.view().stage === "running");
  deepStrictEqual([plane.installation?.disk, worker.installation], ["/dev/sdc", undefined]);
  match(await run(0, "risk", "list"), /InstallDiskHasData|erases \/dev\/sda/);
  const risk = (await listRisks()).find(({ machines }) => machines.includes(worker.uuid));
  await run(0, "rollout", "approve", risk?.id ?? "");
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  await within(
    DEADLINE_MS,
    "the acknowledgement is used up",
    async () => (await findResources(state, RiskAcknowledgement)).length === 0,
  );
  deepStrictEqual([plane, worker].map(({ hardware }) => hardware.disks[0]?.content), [
    CEPH,
    undefined,
  ]);
}

Deno.test("the installer call spares data, and overwrites an old system after one confirmation", async () => {
  await using site = await startSite("1.14.0");
  const { plane, spare, run } = site;
  match(
    await run(1, "machine", "install", plane.uuid, "--disk", "sda", "--yes"),
    /would erase .*Ceph/,
  );
  match(
    await run(0, "machine", "install", spare.uuid, "--disk", "sda", "--yes"),
    /an operating system/,
  );
  await install(site);
});

Deno.test("a configuration that installs spares data, and overwrites an old system once that is accepted", async () => {
  await using site = await startSite("1.12.11");
  const { spare, run } = site;
  await install(site);
  const add = ["cluster", "scale", CLUSTER, "--add", spare.uuid, "--yes"];
  const refusal = await run(1, ...add);
  match(refusal, /\/dev\/sda \(PM893, 100 GB, an operating system on 2 part/);
  await run(0, ...add, "--accept-risk", /--accept-risk (\S+)/.exec(refusal)?.[1] ?? "");
  strictEqual(spare.installation?.disk, "/dev/sda");
});
