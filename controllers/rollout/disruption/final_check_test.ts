// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { createWorld, type World } from "./testing_world.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { type FinalCheck, runFinalCheck } from "./final_check.ts";
import type { SpecInit } from "../../../lib/cosi/testing.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { fakeTarget } from "../../safety/etcd/testing.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
} from "../../../resources/labels.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Link } from "../../../resources/link/link.ts";
import { FRESH_MS } from "../../safety/timers.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { markUnavailable } from "../../safety/etcd/mutex.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";

const INTENTS = {
  reboot: Purpose.REBOOT,
  repair: Purpose.REPAIR,
  wipe: Purpose.REMOVAL,
  leaveEtcd: Purpose.REMOVAL,
  release: Purpose.REMOVAL,
  deleteCluster: Purpose.REMOVAL,
} as const;
const LONG_AGO = timestampFromMs(1);
const { signal } = new AbortController();

type Change = (world: World, id: string) => unknown;

const request = (spec: SpecInit<typeof DisruptionRequest>): Change => (w, id) =>
  w.put(DisruptionRequest, id, spec);

function failWithPatch(world: World, id: string, evidence: Evidence): void {
  const detected = timestampFromMs(writtenMs(world.put(ConfigPatch, "bad", {}).metadata));
  const failure = { configSha256: "a", evidence, detected, patches: [{ id: "bad" }] };
  world.put(HealthGateFailure, id, failure);
}

/** What may have happened since a machine was drained. */
const CHANGES = {
  paused: (w) => w.put(ClusterMaintenance, "c", { pause: {} }),
  closed: (w) =>
    w.put(ClusterMaintenance, "c", { windows: [{ cron: "0 2 1 6 *", duration: "1h" }] }),
  locked: (w, id) => w.put(MachineSetNode, id, {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
  clusterLocked: (w) => w.put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" }),
  copied: (w, id) =>
    w.put(Link, id, { claimants: [{ uuid: id, address: "192.0.2.1", isCopy: true }] }),
  restoring: (w) => w.put(EtcdRecoveryStatus, "c", { phase: Phase.WIPING }),
  stateRestored: (w, id) => w.put(RestoreCheck, "c", { pending: [id] }),
  now: request({ purpose: Purpose.REBOOT, now: true }),
  overridesLock: request({ purpose: Purpose.REBOOT, overridesLock: true }),
  otherOperation: (w, id) => w.put(MachineDisruption, id, { tickets: ["other"] }),
  draining: (w, id) =>
    w.put(MachineDisruption, id, { step: Step.DRAIN, reasonCode: "DrainingNode" }),
  uncordoned: (w) => w.isCordoned = false,
  noApi: (w) => w.hasApi = false,
  waived: (w, id) => w.put(MachineDisruption, id, { wasBroken: true }),
  otherDown: (w) =>
    w.put(ClusterMachineStatus, "x", {}, {
      [ANNOTATION_NOT_READY_REASON]: "",
      [ANNOTATION_WAS_READY]: "",
    }),
  otherHasLaterSlot: (w, id) => {
    w.put(ClusterDisruptions, "c", { grants: [{ machine: id }, { machine: "x" }] });
    w.put(MachineDisruption, "x", { step: Step.DRAIN });
  },
  otherStarted: (w) => w.put(MachineDisruption, "x", { hasStarted: true }),
  otherSilent: (w) =>
    w.put(ClusterMachineStatus, "x", { ready: true, silentSince: {} }, {
      [ANNOTATION_WAS_READY]: "",
    }),
  otherNew: (w) => w.put(ClusterMachineStatus, "x", {}, { [ANNOTATION_NOT_READY_REASON]: "" }),
  otherLocked: (w) => w.put(MachineSetNode, "x", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
  otherUnobserved: (w) => w.put(TalosSessionStatus, "x", { reconnecting: true }),
  otherDraining: (w) =>
    w.put(ClusterMachineConfigStatus, "x", { removal: { step: RemovalStep.DRAIN } }),
  otherWiping: (w) =>
    w.put(ClusterMachineConfigStatus, "x", { removal: { step: RemovalStep.RESET } }),
  otherHasSlot: (w) => w.put(MachineSetSlots, "s", { slots: [{ machine: "b" }] }),
  otherRebooting: (w) => markUnavailable(w.ports.talos, { machine: "b", isPending: () => true }),
  lastReplica: (w, id) => w.replicas = [id],
  unready: (w, id) => w.put(TalosMachineStatus, id, liveStatus(false)),
  etcdStopped: (w, id) => w.put(TalosMachineStatus, id, liveStatus(false, "etcd not running")),
  extensionStopped: (w, id) =>
    w.put(TalosMachineStatus, id, liveStatus(false, "ext-nut not running")),
  lasting: (w, id) =>
    w.put(MachineDisruption, id, { unreadySince: LONG_AGO, etcdDownSince: LONG_AGO }),
  failedGate: (w, id) =>
    w.put(HealthGateFailure, id, { configSha256: "a", evidence: Evidence.CRASH_LOOP }),
  failedEarlier: (w, id) => w.put(HealthGateFailure, id, { evidence: Evidence.CRASH_LOOP }),
  failedOutcome: (w, id) => failWithPatch(w, id, Evidence.OUTCOME),
  ofCluster: (w, id) => w.put(HealthGateFailure, id, { isOfCluster: true }),
  failedProbe: (w, id) => failWithPatch(w, id, Evidence.PROBE),
  patchEdited: (w, id) => w.put(HealthGateFailure, id, { detected: timestampFromMs(-1) }),
  patchDeleted: (w, id) => w.put(HealthGateFailure, id, { patches: [{ id: "deleted" }] }),
  rolledBack: (w, id) => w.put(ConfigRollback, id, { restored: {} }),
  unreadyBefore: (w, id) => w.put(ClusterMachineStatus, id, { unreadySince: LONG_AGO }),
  timedOut: (w, id) =>
    w.put(HealthGateFailure, id, { configSha256: "a", evidence: Evidence.TIMEOUT }),
  reverting: (w, id) => w.put(ClusterMachineConfigStatus, id, { applyingSha256: "b" }),
  unreachable: (w, id) => w.put(TalosSessionStatus, id, { connected: false }),
  leaseExpired: (w, id) => w.expired = id,
  noChecks: (w) => w.put(Cluster, "c", {}, { [SETTINGS.healthChecks.key]: undefined }),
  noNode: (w, id) => w.put(ClusterMachineIdentity, id, { nodename: "" }),
  unregistered: (w, id) => w.nodes = w.nodes.filter(({ name }) => name !== id),
  otherUnnamed: (w) => w.put(ClusterMachineIdentity, "x", { nodename: "" }),
  withUuids: (w) => w.nodes = w.nodes.map(({ name }) => ({ name, systemUUID: name })),
  disconnected: (w, id) => w.put(Machine, id, { connected: false }),
  notBootstrapped: (w) => w.put(ClusterBootstrapStatus, "c", { bootstrapped: false }),
  halfOfLeasesExpired: (w) => w.expired = "awx",
} satisfies Record<string, Change>;

type Changes = readonly (keyof typeof CHANGES)[];

function check(world: World, operation: keyof typeof INTENTS, id: string, changes: Changes) {
  const machine = world.drain(id);
  for (const name of changes) CHANGES[name](world, id);
  return runFinalCheck(machine, { operation, purpose: INTENTS[operation], operationId: "t" }, {
    ...world,
    signal,
  });
}

const BROKEN = ["unready", "lasting"] as const;
const BUDGET = "DisruptionBudgetExhausted";
const DATA = "HealthCheckFailed";
const UNNAMED = "RemovalBlocked";
const QUORUM = "EtcdQuorumAtRisk";

const CASES: readonly (readonly [keyof typeof INTENTS, Changes, string?])[] = [
  ["reboot", ["closed", "lastReplica", "otherNew"]],
  ["reboot", ["paused", "now"]],
  ["reboot", ["locked", "now"], "MachineLocked"],
  ["reboot", ["locked", "overridesLock"]],
  ["reboot", ["restoring"], "EtcdRestoreInProgress"],
  ["reboot", ["stateRestored", "now"], "WaitingForRestoreCheck"],
  ["reboot", ["otherOperation", ...BROKEN], "WaitingForDisruptionBudget"],
  ["reboot", ["draining"], "DrainingNode"],
  ["reboot", ["uncordoned"], "DrainingNode"],
  ["reboot", ["waived"], "DrainingNode"],
  ["reboot", ["noApi"], "CordonUnknown"],
  ["reboot", ["otherUnobserved"], "WaitingForReconnect"],
  ["reboot", ["otherSilent"], BUDGET],
  ["reboot", ["otherHasLaterSlot"]],
  ["reboot", ["otherHasLaterSlot", "otherDown"], "WaitingForDisruptionBudget"],
  ["reboot", ["otherHasLaterSlot", "otherDown", "otherStarted"]],
  ["reboot", ["otherDown", "otherLocked"]],
  ["reboot", ["otherDown", "unready"], BUDGET],
  ["reboot", ["otherDown", "lasting"], BUDGET],
  ["reboot", ["otherDown", "unreachable", "lasting"], BUDGET],
  ["reboot", ["otherDown", "timedOut"], BUDGET],
  ["reboot", ["otherDown", "failedEarlier"], BUDGET],
  ["reboot", ["otherDown", "failedEarlier", "reverting"]],
  ["reboot", ["otherDown", "failedGate"]],
  ["reboot", ["otherDown", "failedOutcome"], BUDGET],
  ["reboot", ["waived", "failedOutcome"], "DrainingNode"],
  ["reboot", ["otherDown", "failedProbe"], BUDGET],
  ["reboot", ["otherDown", "failedOutcome", "patchEdited"]],
  ["reboot", ["otherDown", "failedProbe", "patchDeleted"]],
  ["reboot", ["otherDown", "failedOutcome", "rolledBack"]],
  ["reboot", ["otherDown", "failedOutcome", "ofCluster", "rolledBack"], BUDGET],
  ["reboot", ["otherDown", "unreadyBefore"], BUDGET],
  ["reboot", ["otherDown", "unreadyBefore", "unready"]],
  ["reboot", ["otherDown", "uncordoned", "waived", "restoring", ...BROKEN]],
  ["repair", ["otherDown", "unready"], BUDGET],
  ["wipe", ["otherDraining"]],
  ["reboot", ["copied"]],
  ["wipe", ["copied", ...BROKEN], "MachineCopied"],
  ["leaveEtcd", ["copied", ...BROKEN], "MachineCopied"],
  ["release", ["copied"], "MachineCopied"],
  ["deleteCluster", ["copied"], "MachineCopied"],
  ["wipe", ["noNode"], UNNAMED],
  ["wipe", ["noNode", "withUuids", ...BROKEN], UNNAMED],
  ["wipe", ["noNode", "unregistered", "noApi"], UNNAMED],
  ["wipe", ["noNode", "unregistered", "otherUnnamed"], UNNAMED],
  ["wipe", ["noNode", "unregistered", "otherUnnamed", "withUuids"]],
  ["wipe", ["noNode", "unregistered", "lastReplica"]],
  ["wipe", ["noNode", "notBootstrapped", "noApi"]],
  ["leaveEtcd", ["noNode"], UNNAMED],
  ["leaveEtcd", ["noNode", "disconnected"]],
  ["release", ["noNode"]],
  ["reboot", ["noNode"]],
  ["wipe", ["lastReplica", "noChecks"]],
  ["repair", ["uncordoned", ...BROKEN]],
  ["repair", ["uncordoned", "extensionStopped", "lasting"], "DrainingNode"],
  ["reboot", ["waived", "extensionStopped", "lasting"], "DrainingNode"],
  ["reboot", ["otherDown", "extensionStopped", "lasting"], BUDGET],
  ["wipe", ["otherWiping"], DATA],
  ["wipe", ["paused", "now"], "ClusterPaused"],
  ["wipe", ["lastReplica", ...BROKEN], DATA],
  ["wipe", ["noApi", ...BROKEN], DATA],
  ["wipe", ["otherDown", ...BROKEN], BUDGET],
  ["wipe", ["uncordoned", ...BROKEN], "DrainingNode"],
  ["leaveEtcd", ["lastReplica", "unreachable"], DATA],
  ["leaveEtcd", ["lastReplica", "unreachable", "halfOfLeasesExpired"], DATA],
  ["leaveEtcd", ["draining", "unreachable", "leaseExpired", "noApi"], "DrainingNode"],
  ["leaveEtcd", ["lastReplica", "otherOperation", "otherDown", "unreachable", "leaseExpired"]],
  ...(["reboot", "repair", "wipe", "leaveEtcd"] as const).flatMap((operation) =>
    [
      [operation, ["paused", ...BROKEN], "ClusterPaused"],
      [operation, ["clusterLocked", ...BROKEN], "ClusterLocked"],
    ] as const
  ),
  ["release", ["paused", "locked", "draining", "lastReplica"]],
  ["deleteCluster", ["paused", "draining", "lastReplica", "noApi"]],
];

async function assertResult({ refusal, clear }: FinalCheck, expected: string | undefined) {
  strictEqual(refusal?.code, expected);
  const cleared = clear(fakeTarget("w"), signal);
  await (expected === undefined ? cleared : rejects(cleared, BlockedError));
}

for (const [operation, changes, expected] of CASES) {
  Deno.test(`runFinalCheck() ${expected ? "refuses" : "allows"} ${operation}: ${changes}`, async () => {
    await assertResult(await check(createWorld(), operation, "w", changes), expected);
  });
}

/** The members of etcd before a reboot of the control plane `a`, of three unless they are given. */
const QUORUM_CASES: readonly (readonly [string, Changes, (string | undefined)?, string?])[] = [
  ["a b c", []],
  ["a b c", ["otherHasSlot"], QUORUM],
  ["a b c", ["otherRebooting"], QUORUM],
  ["a b c", ["noApi", "lasting"]],
  ["a! b c", ["noApi", "lasting"], "CordonUnknown"],
  ["a b c d+", [], "WaitingForEtcd"],
  ["a b c*", [], QUORUM],
  ["a* b* c*", []],
  ["a* b* c!", BROKEN, QUORUM],
  ["a b c!", BROKEN, QUORUM],
  ["a? b? c!", [], QUORUM],
  ["a? b? c!", ["lasting"]],
  ["a! b! c!", BROKEN, QUORUM],
  ["a! b! c!", ["etcdStopped"], QUORUM],
  ["a! b! c!", ["etcdStopped", "lasting"]],
  ["a b", [], QUORUM],
  ["a b", [], undefined, "ab"],
  ["a!", [], undefined, "a"],
  ["a! b! c!", ["notBootstrapped"]],
];

for (const [members, changes, expected, planes] of QUORUM_CASES) {
  Deno.test(`runFinalCheck() ${expected ? "keeps" : "spares"} the first of ${members}: ${changes}`, async () => {
    await assertResult(await check(createWorld(members, planes), "reboot", "a", changes), expected);
  });
}

Deno.test("a passed check clears no call after a pause, or after its evidence has aged", async () => {
  for (const [change, ageMs] of [["paused", 0], ["lastReplica", FRESH_MS + 1]] as const) {
    const world = createWorld();
    const { clear } = await check(world, "wipe", "w", []);
    CHANGES[change](world, "w");
    world.nowMs += ageMs;
    await rejects(clear(fakeTarget("w"), signal), BlockedError);
  }
});

Deno.test("a released machine does not leave etcd without a quorum", async () => {
  const { clear } = await check(createWorld(), "release", "a", []);
  await rejects(clear(fakeTarget("a"), signal, EtcdReason.EtcdQuorumAtRisk("")), BlockedError);
});

Deno.test("the quorum holds no worker and no wipe, but the repair of a single control plane", async () => {
  await assertResult(await check(createWorld("a b! c!"), "reboot", "w", []), undefined);
  await assertResult(await check(createWorld("a b c!"), "wipe", "a", []), undefined);
  await assertResult(await check(createWorld("a!", "a"), "repair", "a", []), QUORUM);
});

Deno.test("a machine without workloads needs neither a budget slot nor a drain", async () => {
  const world = createWorld();
  world.put(MachineDisruption, "w", { wasBroken: true });
  const intent = { operation: "reboot", purpose: Purpose.CONFIG, operationId: undefined } as const;
  const machine = world.put(ClusterMachine, "w", {});
  await assertResult(await runFinalCheck(machine, intent, { ...world, signal }), undefined);
});

Deno.test("a paused or released machine causes no call, and fresh evidence is not read twice", async () => {
  const withoutCalls = (world: World): World => {
    const never = () => Promise.reject(new TypeError("called"));
    Object.assign(world.ports.kubernetes, { listNodes: never });
    Object.assign(world.ports.talos, { etcdStatus: never });
    return world;
  };
  await assertResult(
    await check(withoutCalls(createWorld()), "wipe", "a", ["paused"]),
    "ClusterPaused",
  );
  await assertResult(await check(withoutCalls(createWorld()), "release", "a", []), undefined);
  const world = createWorld();
  const passed = await check(world, "wipe", "a", []);
  withoutCalls(world);
  await assertResult(passed, undefined);
});
