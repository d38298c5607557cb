// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { readPod } from "../../../adapters/kubernetes/objects.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { listUnavailable, markUnavailable } from "../../safety/etcd/mutex.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { start } from "./testing_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";

function takeOut({ world }: ReturnType<typeof start>, id: string, mark: object = {}): void {
  const outOfService = { reason: "new fan", powerOff: true, ...mark };
  world.put(DisruptionRequest, id, {
    purpose: Purpose.DRAIN,
    ticket: "t",
    boot: "1",
    outOfService,
  });
}

Deno.test("a machine out of service is shut down once, after its drain, and returns when ready", async () => {
  const site = start("w");
  const { world, node, calls, run, boot } = site;
  world.nowMs = 0;
  node.isStuck = true;
  takeOut(site, "w");
  await run();
  strictEqual(calls.join(), "cordon,evict");
  node.pods = [];
  await run();
  await run();
  strictEqual(calls.join(), "cordon,evict,shutdown");
  takeOut(site, "w", { isReturning: true });
  await run();
  boot("2");
  world.put(TalosMachineStatus, "w", liveStatus(false));
  await run();
  strictEqual(calls.join(), "cordon,evict,shutdown");
  world.put(TalosMachineStatus, "w", liveStatus(true));
  strictEqual(await run(), undefined);
  strictEqual(calls.join(), "cordon,evict,shutdown,uncordon");
});

Deno.test("a machine that does not come back leaves the state out of service after a boot's time", async () => {
  const site = start("w");
  site.world.nowMs = 0;
  takeOut(site, "w");
  await site.run();
  site.world.put(TalosMachineStatus, "w", liveStatus(false));
  takeOut(site, "w", { isReturning: true });
  strictEqual((await site.run(60_000))?.step, Step.READY);
  strictEqual(await site.run(120_000), undefined);
});

Deno.test("no shutdown unless it is requested, in another boot, or during a rollout of the machine", async () => {
  const cases: ((site: ReturnType<typeof start>) => unknown)[] = [
    (site) => takeOut(site, "w", { powerOff: false }),
    ({ boot }) => boot("2"),
    ({ world }) => world.put(MachineSetSlots, "s", { slots: [{ machine: "w" }] }),
  ];
  for (const change of cases) {
    const site = start("w");
    takeOut(site, "w");
    change(site);
    await site.run();
    strictEqual(site.calls.join(), "cordon,evict");
  }
});

Deno.test("a control plane out of service is shut down only if etcd can spare it", async () => {
  const healthy = start("a");
  takeOut(healthy, "a");
  await healthy.run();
  deepStrictEqual(
    [healthy.calls.join(), listUnavailable(healthy.ports.talos)],
    ["cordon,evict,shutdown", ["a"]],
  );
  const weakened = start("a");
  takeOut(weakened, "a", { powerOff: false });
  await weakened.run();
  markUnavailable(weakened.ports.talos, { machine: "b", isPending: () => true });
  takeOut(weakened, "a");
  strictEqual((await weakened.run())?.reasonCode, "EtcdQuorumAtRisk");
  strictEqual(weakened.calls.join(), "cordon,evict");
});

/** The worker `w` is out of service, drained and off. */
async function startSwitchedOff() {
  const site = start("w");
  const { world } = site;
  world.nowMs = 0;
  world.put(ClusterMachineConfigStatus, "w", {});
  takeOut(site, "w");
  await site.run();
  world.put(Machine, "w", { connected: false });
  world.put(TalosSessionStatus, "w", { connected: false, lastError: "timed out" });
  world.expired = "w";
  strictEqual(site.calls.splice(0).join(), "cordon,evict,shutdown");
  const findRequest = async () => {
    const request = await world.reader.find(DisruptionRequest, "w");
    return request?.metadata.phase === "running" ? request.spec : undefined;
  };
  return { ...site, findRequest };
}

Deno.test("a canceled removal keeps the machine out of service and cordoned, and forgets its data disks", async () => {
  const { world, calls, run, findRequest } = await startSwitchedOff();
  world.put(DisruptionRequest, "w", { dataDisks: [{ path: "/dev/sdb" }] });
  world.put(MachineSetNode, "w", {}, { [ANNOTATION_MAY_DRAIN]: "" });
  world.edit(MachineSetNode, "w", { phase: "tearingDown" });
  await run();
  world.put(ClusterMachineConfigStatus, "w", { removal: { step: RemovalStep.DRAIN } });
  strictEqual((await run(60_000))?.purpose, Purpose.REMOVAL);
  strictEqual((await findRequest())?.dataDisks.length, 1);
  world.edit(MachineSetNode, "w", { phase: "running" });
  const record = await run();
  const request = await findRequest();
  deepStrictEqual([request?.outOfService?.reason, request?.dataDisks], ["new fan", []]);
  deepStrictEqual([record?.purpose, record?.isDrained, calls], [Purpose.DRAIN, true, []]);
  const budget = await world.reader.find(ClusterDisruptions, "c");
  deepStrictEqual(budget?.spec.grants.map(({ machine }) => machine), ["w"]);
});

Deno.test("the state out of service ends when the machine has left", async () => {
  const site = start("w");
  takeOut(site, "w");
  site.world.edit(ClusterMachine, "w", { phase: "tearingDown" });
  strictEqual(await site.run(), undefined);
  strictEqual(
    (await site.world.reader.find(DisruptionRequest, "w"))?.metadata.phase,
    "tearingDown",
  );
});

Deno.test("the deletion of its cluster uncordons a machine only if it was returned to service", async () => {
  for (const isReturning of [false, true]) {
    const site = await startSwitchedOff();
    takeOut(site, "w", { isReturning });
    site.world.edit(Cluster, "c", { phase: "tearingDown" });
    await site.run();
    deepStrictEqual(site.calls, isReturning ? ["uncordon"] : []);
  }
});

Deno.test("a return to service keeps the data disks of a queued removal", async () => {
  const site = await startSwitchedOff();
  site.world.put(DisruptionRequest, "w", { dataDisks: [{ path: "/dev/sdb" }] });
  site.world.edit(MachineSetNode, "w", { phase: "tearingDown" });
  takeOut(site, "w", { isReturning: true });
  await site.run(180_000);
  const { purpose, outOfService, dataDisks } = await site.findRequest() ?? {};
  deepStrictEqual([purpose, outOfService, dataDisks?.length], [Purpose.REMOVAL, undefined, 1]);
});

Deno.test("a lost cordon is restored, although the pods of a machine that is off never end", async () => {
  const { world, node, calls, run } = await startSwitchedOff();
  world.isCordoned = false;
  node.pods = [readPod({ metadata: { namespace: "shop", name: "web", uid: "1" } })];
  node.isStuck = true;
  const record = await run();
  deepStrictEqual([calls.join(), record?.isDrained, record?.reason], ["cordon,evict", true, ""]);
});

Deno.test("a node that was uncordoned under an earlier release is not drained by the upgrade", async () => {
  const site = start("w");
  takeOut(site, "w", { powerOff: false });
  site.world.drain("w");
  await site.run();
  deepStrictEqual(site.calls, []);
});

Deno.test("the cordon of a plain drain is restored only after an etcd restore", async () => {
  const { world, run } = start("w");
  // The resources of this world are written at the time 0.
  world.nowMs = -60_000;
  world.put(DisruptionRequest, "w", { purpose: Purpose.DRAIN, ticket: "t" });
  await run();
  world.isCordoned = false;
  await run();
  strictEqual(world.isCordoned, false);
  world.put(EtcdRecoveryStatus, "c", { phase: Recovery.DONE });
  await run();
  strictEqual(world.isCordoned, true);
});
