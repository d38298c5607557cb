// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests API operations, repair and the etcd audit on three control planes and a spare machine.

import assert from "node:assert/strict";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { findResource, findResources, putResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { MachineOperationService } from "../../proto/gen/batuta/operations_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { EtcdAuditResult } from "../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import { createChannel } from "../../lib/rpc/channel.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

async function startControlPlanes(cleanup: AsyncDisposableStack) {
  const { server, state, world, startMachine } = await startSite(cleanup, 0);
  const port = server.apiPort;
  const disks = ["vda", "vdb", "vdc"].map((name, at) => ({
    name,
    sizeBytes: (at + 1) * 50e9,
    transport: "virtio",
  }));
  const start = (index: number) =>
    startMachine({ hardware: hardwareOf("planes", index, { disks }) });
  const [planes, spare] = [[start(1), start(2), start(3)] as const, start(4)];
  for (const { uuid } of [...planes, spare]) await untilInventoried(state, uuid);
  await createCluster(state, planes.map(({ uuid }) => uuid));
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  await within(DEADLINE_MS, "no control plane is being changed", async () => {
    // A slot follows a machine's request, so the requests are read first.
    const configs = await findResources(state, ClusterMachineConfigStatus);
    const sets = await findResources(state, MachineSetSlots);
    return sets.every(({ spec }) => spec.slots.length === 0) &&
      configs.every(({ spec }) =>
        spec.clusterMachineConfigSha256 !== "" && spec.applyingSha256 === "" && !spec.slotRequest
      );
  });
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: `127.0.0.1:${port}`,
  });
  cleanup.defer(() => channel.close());
  const cluster = world.cluster([...world.clusters().keys()].find(Boolean) ?? "");
  const operations = createClient(MachineOperationService, channel);
  return {
    server,
    state,
    planes,
    spare,
    cluster,
    operations,
    management: createClient(ManagementService, channel),
  };
}

type Site = Awaited<ReturnType<typeof startControlPlanes>>;

async function keepQuorum({ state, planes, spare, operations, management }: Site): Promise<void> {
  const [{ uuid: machine }] = planes;
  for (const dryRun of [true, false]) {
    await assert.rejects(operations.reboot({ machine: spare.uuid, dryRun }), /needs Talos 1.13/);
  }
  assert.match(
    (await operations.reboot({ machine, dryRun: true })).effects.join(),
    /2 of 3 members/,
  );
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { pause: {} } });
  await assert.rejects(management.machinePowerOff({ machineId: machine }), /paused.*--now/);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: {} });
  const outcomes = await Promise.all(
    planes.map(({ uuid }) =>
      management.machinePowerOff({ machineId: uuid }).then(() => "off", String)
    ),
  );
  assert.equal(
    outcomes.filter((text) => /no quorum, with 1 of 3.*--force/.test(text)).length,
    2,
    outcomes.join(),
  );
  const [off, other] = [planes[outcomes.indexOf("off")], planes.at(outcomes.indexOf("off") - 1)];
  assert.ok(off && other);
  await off.until(({ isOn }) => !isOn);
  off.powerOn();
  await within(
    DEADLINE_MS,
    "another one may go",
    () => operations.reboot({ machine: other.uuid, dryRun: true }).then(() => true, () => false),
  );
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  assert.deepEqual(planes.flatMap(({ calls }) => calls.get("Reboot") ?? []), []);
}

async function repair({ state, planes: [ill], spare, cluster: { etcd } }: Site): Promise<void> {
  await putResource(state, MachineClass, {
    id: "any",
    spec: { matchLabels: ["omni.sidero.dev/arch"] },
  });
  await putResource(state, MachineSet, {
    id: `${CLUSTER}-control-planes`,
    spec: { machineAllocation: { name: "any", machineCount: 3 } },
    labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" },
  });
  await putResource(state, ClusterMaintenance, {
    id: CLUSTER,
    spec: { controlPlaneWatch: "0s", repair: { after: "2s" } },
  });
  using faults = new DisposableStack();
  faults.defer(
    ill.onChange(() => ill.view().services.kubelet === "Running" && ill.failService("kubelet")),
  );
  // Leave its etcd member for the audit, like a forced removal, which would take minutes.
  const { remove } = etcd;
  etcd.remove = () => {};
  faults.defer(() => void (etcd.remove = remove));
  ill.failService("kubelet");
  await within(
    DEADLINE_MS,
    "the spare has its place",
    async () =>
      spare.view().isReady && spare.view().isControlPlane &&
      await findResource(state, ClusterMachineStatus, ill.uuid) === undefined,
  );
  const { events = [] } = (await findResource(state, ClusterRepairStatus, CLUSTER))?.spec ?? {};
  assert.deepEqual(
    events.map(({ what, machine }) => [what, machine]),
    ["reboot", "replace", "replaced"].map((what) => [what, ill.uuid]),
    events.map(({ what, reason }) => `${what}: ${reason}`).join("\n"),
  );
  assert.deepEqual([ill.calls.get("Reboot"), ill.disk.config], [1, undefined]);
}

async function audit(
  { state, planes: [gone, ...others], spare, cluster: { etcd } }: Site,
): Promise<void> {
  const left = etcd.members().find(({ machineId }) => machineId === gone.uuid);
  const url = "https://192.0.2.9:2380";
  const unknown = etcd.join({
    machineId: "unknown",
    hostname: "unknown",
    peerUrl: url,
    clientUrl: url,
  });
  assert.ok(left);
  await within(
    DEADLINE_MS,
    "both are shown, and that of the removed machine is removed",
    async () => {
      const shown = (await findResources(state, EtcdAuditResult)).flatMap(({ spec }) =>
        spec.etcdMemberIds
      );
      return shown.includes(left.id) && shown.includes(unknown.id) && etcd.members().length < 5;
    },
  );
  assert.deepEqual(
    new Set(etcd.members().map(({ machineId }) => machineId)),
    new Set([...others, spare].map(({ uuid }) => uuid)).add("unknown"),
  );
}

async function wipe({ server, operations, planes: [free, member] }: Site): Promise<void> {
  const run = async (...flags: string[]) =>
    (await ctl(server, "machine", "wipe", free.uuid, ...flags)).join(" ");
  const wiped = () => [...free.calls.keys()].filter((name) => name.startsWith("BlockDeviceWipe "));
  await assert.rejects(
    operations.wipe({ machine: member.uuid, disks: ["vdb"] }),
    /only outside of clusters/,
  );
  await assert.rejects(
    operations.wipe({ machine: free.uuid, disks: ["vdb", "sdz"] }),
    /no writable disk "sdz"/,
  );
  assert.match(await run("--yes"), /^1 .*--disk.*vda \(system\), .dev.vdb/);
  assert.match(await run("--disk", "vdb"), /^1 .*100 GB.*add --yes/);
  assert.match(await run("--disk", "vda", "--zeroes", "--yes"), /^1 .*cannot overwrite its system/);
  assert.deepEqual(wiped(), []);
  assert.match(await run("--disk", "vdb", "--zeroes", "--yes"), /^0 .*overwritten with zeroes/);
  assert.match(
    await run("--disk", "/dev/vda,", "--disk", " VDB", "--yes"),
    /^0 .*vdb.*vda loses Talos/,
  );
  await within(DEADLINE_MS, "its system is gone", () => free.installation === undefined);
  assert.deepEqual(wiped(), ["BlockDeviceWipe vdb ZEROES", "BlockDeviceWipe vdb"]);
}

Deno.test("etcd keeps its quorum through control plane operations and repairs", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startControlPlanes(cleanup);
  let hadQuorum = true;
  cleanup.defer(site.cluster.changed.subscribe(() => hadQuorum &&= site.cluster.etcd.hasQuorum()));
  const steps = {
    "only one of three concurrent shutdowns is allowed": keepQuorum,
    "a control plane that is not ready is rebooted, then replaced": repair,
    "the audit lists orphaned members, and removes only that of a removed machine": audit,
    "a machine outside any cluster wipes the requested disks": wipe,
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step(site))) return;
    assert.ok(hadQuorum, name);
  }
});
