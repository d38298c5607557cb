// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A real server installs on emulated machines whose disks hold data, and names what a wipe erases.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { type DiskHardware, type ForeignContent, hardwareOf } from "../../lab/hardware.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { ClusterVolumeStatus } from "../../resources/risk/cluster_volume_status.ts";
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

function localVolume(node: string) {
  const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
  const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
  return {
    metadata: { name: `pv-${node}` },
    spec: { nodeAffinity, claimRef: { namespace: "shop", name: "db" } },
  };
}

async function startSite(talos: string) {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const server = stack.use(
    await startServerProcess({
      versions: { [talos]: ["1.34.1"] },
      settings: { etcdBackup: { folder } },
    }),
  );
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
  const successor = start(4, ...spare.hardware.disks);
  for (const { uuid } of [plane, worker, spare, successor]) {
    await untilInventoried(server.state, uuid);
  }
  const run = async (exitCode: number, ...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, exitCode, output);
    return output;
  };
  return Object.assign(stack.move(), {
    server,
    world,
    plane,
    worker,
    spare,
    successor,
    run,
    talos,
  });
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

Deno.test("a configuration that installs spares data, and plans name disks and volumes", async () => {
  await using site = await startSite("1.12.11");
  const { server, world, plane, worker, spare, successor, run } = site;
  await install(site);
  const [cluster] = world.clusters().values();
  ok(cluster);
  for (const { hostname } of [plane.view(), worker.view()]) {
    cluster.objects.all.set(`PersistentVolume//pv-${hostname}`, localVolume(hostname));
  }
  const volume = new RegExp(`: pv-${worker.view().hostname} \\(shop/db\\)`);
  match(await run(1, "machine", "wipe", worker.uuid), volume);
  const removal = ["cluster", "scale", CLUSTER, "--remove", worker.uuid, "--dry-run"];
  match(await run(0, ...removal), volume);

  const add = ["cluster", "scale", CLUSTER, "--add", spare.uuid, "--yes"];
  await run(
    0,
    ...add,
    "--accept-risk",
    /--accept-risk (\S+)/.exec(await run(1, ...add))?.[1] ?? "",
  );
  strictEqual(spare.installation?.disk, "/dev/sda");
  await run(0, "backup", "create", CLUSTER);
  match(
    await run(0, "backup", "restore", CLUSTER, "latest", "--dry-run"),
    new RegExp(`: pv-${plane.view().hostname}`),
  );

  const replacement = await run(
    0,
    "machine",
    "replace",
    worker.uuid,
    "--with",
    successor.uuid,
    "--no-wait",
    "--yes",
  );
  match(
    replacement,
    /overwrites \/dev\/sda \(PM893, 100 GB, an operating system on 2 part[^]*will wait/,
  );
  match(replacement, volume);

  // A change of the cluster records the volumes before their interval has passed.
  await run(0, "cluster", "set", CLUSTER, "--drain", "strict", "--yes");
  await within(
    DEADLINE_MS,
    "the volumes are recorded",
    async () =>
      (await findResource(server.state, ClusterVolumeStatus, CLUSTER))?.spec.volumes.length === 2,
  );
  await plane.powerOff();
  match(await run(0, ...removal), new RegExp(`last answered.*${volume.source}`));
});
