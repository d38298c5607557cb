// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../proto/gen/omni/specs_pb.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus } from "../../resources/backup/etcd_recovery.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { MaintenanceTask } from "../../resources/machine/maintenance_task.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { InfraMachine, InfraMachineConfig } from "../../resources/provider/infra_machine.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { Rollout } from "../../resources/rollout/rollout.ts";
import { RolloutChange_Kind as Kind } from "../../proto/gen/batuta/rollout_record_pb.ts";
import { beginRestoreChecks, hasOlderRestoreCheck } from "./restore_checks.ts";

const LABELS = { [LABEL_CLUSTER]: "one", [LABEL_MACHINE_SET]: "w" };

/** A backup of a set of this size, with the members `a` and `b`. */
async function createBackup(machineCount = 2) {
  const state = createState({ store: openMemoryStore() }, []);
  const put = <T extends ResourceType>(type: T, id: string, spec: Content<T>["spec"], marks = {}) =>
    putResource(state, type, { id, spec, labels: LABELS, ...marks });
  await put(Cluster, "one", {});
  await put(MachineSet, "w", { machineAllocation: { name: "pool", machineCount } });
  for (const id of ["a", "b"]) {
    await put(MachineSetNode, id, {});
    await put(ClusterMachine, id, {});
  }
  return {
    state,
    put,
    size: () => peekResource(state, MachineSet, "w")?.spec.machineAllocation?.machineCount,
    /** Begins twice, as a server does that crashes before it has removed the restore marker. */
    async restore(): Promise<string> {
      for (const _ of [1, 2]) await beginRestoreChecks(state, Date.now());
      return String(peekResource(state, RestoreCheck, "one")?.spec.differences);
    },
  };
}

Deno.test("a released machine past its point of no return is a member again", async () => {
  const { state, put, restore, size } = await createBackup(1);
  await put(MachineSetNode, "a", {}, { annotations: { [ANNOTATION_MAY_LEAVE]: "" } });
  await put(ClusterMachineConfigStatus, "a", { removal: { step: RemovalStep.RESET } });
  await put(Link, "a", {}, { labels: { [LABEL_MACHINE_REQUEST]: "a" } });
  await put(MachineRequest, "a", {});
  await put(NodeForceDestroyRequest, "a", {});
  await put(DisruptionRequest, "a", { purpose: DisruptionPurpose.DRAIN, dataDisks: [{}] });
  const deleted = [MachineSetNode, ClusterMachine, MachineRequest, Link].map((type) =>
    refOf(type, "a")
  );
  for (const ref of deleted) await state.teardown(ref);
  match(await restore(), /raised from 1 to 2.*removal of machine a is canceled/);
  for (const ref of deleted) strictEqual(state.peek(ref)?.metadata.phase, "running", ref.type);
  strictEqual(size(), 2);
  deepStrictEqual(
    Object.keys(peekResource(state, MachineSetNode, "a")?.metadata.annotations ?? {}),
    [],
  );
  strictEqual(peekResource(state, ClusterMachineConfigStatus, "a")?.spec.removal, undefined);
  strictEqual(state.snapshot(NodeForceDestroyRequest).length, 0);
  deepStrictEqual(peekResource(state, DisruptionRequest, "a")?.spec.dataDisks, []);
});

Deno.test("a machine that is a member again gets the Talos upgrade that it has missed", async () => {
  const cases = [
    { running: "v1.12.11", upgradedTo: "1.13.9", installed: "1.12.11" },
    // An adopted machine keeps its image until the next upgrade, and none is downgraded.
    { running: "v1.12.11", upgradedTo: "1.12.12", installed: undefined },
    { running: "v1.13.10", upgradedTo: "1.13.9", installed: undefined },
  ];
  for (const { running, upgradedTo, installed } of cases) {
    const { state, put, restore } = await createBackup();
    await put(Cluster, "one", { talosVersion: "1.13.9" });
    await put(Rollout, "one-1", { change: { kind: Kind.TALOS, revision: upgradedTo } });
    await put(ClusterMachineConfigStatus, "a", { talosVersion: running });
    for (const type of [MachineSetNode, ClusterMachine]) await state.teardown(refOf(type, "a"));
    await restore();
    strictEqual(peekResource(state, MachineUpgrade, "a")?.spec.installed?.version, installed);
  }
});

Deno.test("a deleted cluster stays, and its sets take no machines for those that have left", async () => {
  const { state, restore, size } = await createBackup(5);
  const deleted = [refOf(Cluster, "one"), refOf(MachineSet, "w")];
  for (const ref of deleted) await state.teardown(ref);
  match(await restore(), /deletion of the cluster is canceled.*deletion of machine set w/);
  for (const ref of deleted) strictEqual(state.peek(ref)?.metadata.phase, "running");
  strictEqual(size(), 2);
});

Deno.test("a detach erases nothing, and continues", async () => {
  const { state, put, restore } = await createBackup();
  await put(Cluster, "one", {}, { annotations: { [ANNOTATION_CLUSTER_DETACH]: "" } });
  await state.teardown(refOf(Cluster, "one"));
  await restore();
  strictEqual(peekResource(state, Cluster, "one")?.metadata.phase, "tearingDown");
});

Deno.test("a surplus raises the size, unless the set would choose no machine for it", async () => {
  for (const [unnamedSurplus, expected] of [[0, 2], [1, 1]] as const) {
    const { put, restore, size } = await createBackup(1);
    await put(MachineSetAllocation, "w", { unnamedSurplus });
    await restore();
    strictEqual(size(), expected);
  }
});

Deno.test("a replacement by auto-repair ends, and both machines stay", async () => {
  const { state, put, restore, size } = await createBackup(1);
  await put(MachineSetNode, "a", {}, { annotations: { [ANNOTATION_REPLACE]: "" } });
  await put(MachineSetNode, "b", {}, { annotations: { [ANNOTATION_REPLACES]: "a" } });
  await put(ClusterRepairStatus, "one", { cases: [{ machine: "a", step: "replacing" }] });
  match(await restore(), /replacement of machine a is canceled/);
  strictEqual(
    peekResource(state, MachineSetNode, "a")?.metadata.annotations[ANNOTATION_REPLACE],
    undefined,
  );
  strictEqual(peekResource(state, ClusterRepairStatus, "one")?.spec.cases[0]?.step, "kept");
  strictEqual(size(), 2);
});

Deno.test("an etcd restore wipes no further member, whether it has ended or not", async () => {
  for (
    const [phase, expected] of [[Phase.WIPING, Phase.ABANDONED], [Phase.DONE, Phase.DONE]] as const
  ) {
    const { state, put, restore } = await createBackup();
    await put(EtcdRecoveryStatus, "one", { phase, stale: ["a"] });
    match(await restore(), /etcd restore/);
    const spec = peekResource(state, EtcdRecoveryStatus, "one")?.spec;
    deepStrictEqual([spec?.phase, spec?.stale], [expected, []]);
  }
});

Deno.test("acknowledgements, maintenance tasks and a provider's pending wipes end", async () => {
  const { state, put, restore } = await createBackup();
  await put(RiskAcknowledgement, "one-0123456789", {});
  await put(MaintenanceTask, "free", { request: "1", disk: "/dev/sda" });
  await put(InfraMachine, "dirty", {});
  await put(InfraMachine, "wiped", {}, { labels: { [LABEL_READY_TO_USE]: "" } });
  for (const id of ["dirty", "wiped"]) {
    await put(InfraMachineConfig, id, { acceptanceStatus: Acceptance.ACCEPTED });
  }
  strictEqual(await restore(), "");
  deepStrictEqual(
    [RiskAcknowledgement, MaintenanceTask].flatMap((type) => state.snapshot(type)),
    [],
  );
  deepStrictEqual(listResources(state, InfraMachineConfig).map(({ spec }) => spec.cordoned), [
    true,
    false,
  ]);
});

Deno.test("an empty cluster with a class waits, because it may have got its machines since", async () => {
  const { state, put, restore } = await createBackup();
  for (const id of ["pooled", "listed"]) {
    await put(Cluster, id, {});
    const spec = id === "pooled" ? { machineAllocation: { name: "pool", machineCount: 1 } } : {};
    await put(MachineSet, id, spec, { labels: { [LABEL_CLUSTER]: id } });
  }
  await restore();
  match(String(peekResource(state, RestoreCheck, "pooled")?.spec.differences), /had no machines/);
  strictEqual(peekResource(state, RestoreCheck, "listed"), undefined);
});

Deno.test("the check of an older release begins again once, unless its cluster was resumed", async () => {
  const { state, put, restore } = await createBackup();
  await put(RestoreCheck, "one", { pending: ["a"], isResumed: true });
  strictEqual(hasOlderRestoreCheck(state), false);
  await put(RestoreCheck, "one", { pending: ["a"] });
  strictEqual(hasOlderRestoreCheck(state), true);
  await restore();
  strictEqual(hasOlderRestoreCheck(state), false);
});
