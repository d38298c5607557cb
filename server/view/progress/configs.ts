// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The rollout of config patches, and of other changes of the machine configuration.
 *
 * No resource stands for such a rollout. It consists of the machines that lack their configuration
 * or have not passed the health gate, and of those that got a configuration since it began.
 *
 * @module
 */

import { appliesTo } from "../../../controllers/rollout/observer/suspects.ts";
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  instantMs,
  type Metadata,
  refOf,
  type Resource,
  writtenMs,
} from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineDisruptionSpec_Step as DisruptionStep } from "../../../proto/gen/batuta/disruption_pb.ts";
import type {
  Operation,
  Operation_Change as Change,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { ConfigVerificationSpec_Phase as TestPhase } from "../../../proto/gen/batuta/verification_pb.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  AppliedPatches,
  changedPatches,
  ConfigRollback,
  heldPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { errorOf, HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { patchOfVersion } from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { patchesBehindLastChange } from "../explain/offending_patches.ts";
import { describeChange, describeWrite, findClusterChange } from "./changes.ts";
import {
  DONE,
  listSlots,
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  reasonOf,
  stepsOf,
  summarize,
} from "./operation.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";

/** A member that has got its first configuration. */
interface Member {
  readonly member: Resource<typeof ClusterMachineStatus>;
  readonly applied: Resource<typeof ClusterMachineConfigStatus>;
  readonly id: string;
  /** When it got its present configuration. */
  readonly appliedMs: number;
}

/** A machine that is not done, and the patches that it lacks or tests. */
export interface OpenMachine extends Member {
  readonly position: Position;
  readonly patches: readonly string[];
}

/** The machines of a cluster by their progress. */
export interface ConfigState {
  readonly open: readonly OpenMachine[];
  readonly settled: readonly Member[];
  /** The patches that have reached their machines, and are still watched. */
  readonly watched: readonly string[];
  readonly watchUntilMs: number;
}

const [APPLYING, VERIFYING] = [0, 1];
const STEPS = stepsOf("Applying", "Health check", "Ready");

/** A write leads to a new configuration within this time. */
const GENERATION_MS = 5_000;

/** Reads where each machine is. Every caller gets the same positions. */
export function readConfigState(facts: ProgressFacts): ConfigState {
  const { state, view, cluster, unconfigured } = facts;
  const watch = peekResource(state, RolloutWatch, cluster.metadata.id)?.spec.machines ?? [];
  const watched = [...new Set(watch.flatMap(({ changes }) => changes.map(patchOfVersion)))];
  const watchUntilMs = Math.max(0, ...watch.map(({ until }) => instantMs(until)));
  const open: OpenMachine[] = [];
  const settled: Member[] = [];
  if (unconfigured.size + watched.length === 0) return { open, settled, watched, watchUntilMs };
  const holders = new Set(
    listSlots(facts).flatMap(({ machine, purpose }) => purpose === "" ? machine : []),
  );
  for (const [id, member] of view(ClusterMachineStatus)) {
    const applied = peekResource(state, ClusterMachineConfigStatus, id);
    if (!staysInCluster(member) || !applied?.spec.clusterMachineConfigSha256) continue;
    const appliedMs = instantMs(applied.spec.lastChange?.time ?? applied.metadata.created);
    const one = { id, member, applied, appliedMs };
    const position = unconfigured.has(id) ? positionOf(facts, one, holders.has(id)) : undefined;
    if (position === undefined) settled.push(one);
    else open.push({ ...one, position, patches: listOpenPatches(facts, one) });
  }
  return { open, settled, watched, watchUntilMs };
}

function positionOf(facts: ProgressFacts, one: Member, hasSlot: boolean): Position | undefined {
  const { state, view, rows } = facts;
  const { id, appliedMs: sinceMs, member: { spec: member }, applied: { spec } } = one;
  const text = reasonOf(facts, id);
  const rollback = peekResource(state, ConfigRollback, id)?.spec;
  if (rollback?.restored || rollback?.proposed) {
    const { failure, proposed, isComplete } = rollback;
    return {
      state: "failed",
      phase: proposed ? "failed" : isComplete ? "rolled-back" : "rolling-back",
      step: VERIFYING,
      text: failure ? [failure.summary, failure.detail].filter(Boolean).join(": ") : text,
      sinceMs: instantMs(failure?.since),
    };
  }
  const isInGate = spec.gate !== GateState.NONE;
  if (member.configUpToDate && !isInGate && facts.unconfigured.get(id) === "gate") return undefined;
  if (member.lastConfigError !== "") {
    return { state: "failed", step: APPLYING, text: member.lastConfigError };
  }
  if (machineLockOf(view(MachineSetNode).get(id)?.metadata) !== undefined) {
    return { state: "skipped", step: APPLYING, text: "locked" };
  }
  const { flags = 0, stage } = rows.get(id) ?? {};
  if (flags & MachineFlag.OUT_OF_SERVICE && stage === "disconnected" && !isInGate) {
    return { state: "skipped", step: APPLYING, text: "out of service" };
  }
  if (member.configUpToDate && isInGate) {
    const failure = peekResource(state, HealthGateFailure, id)?.spec;
    const at = { step: VERIFYING, sinceMs, text };
    if (failure?.configSha256 === spec.clusterMachineConfigSha256) {
      const error = view(HealthGateFailure).has(id) ? errorOf(failure) : "";
      return { ...at, state: "failed", text: [failure.summary, error].filter(Boolean).join(": ") };
    }
    return rows.get(id)?.cause?.code === RolloutReason.HealthGateFailed.code
      ? { ...at, state: "failed" }
      : { ...at, state: "active", phase: "verifying" };
  }
  const waitsForBudget = view(MachineDisruption).get(id)?.spec.step === DisruptionStep.QUEUED;
  return hasSlot && !waitsForBudget && !member.configUpToDate
    ? { state: "active", step: APPLYING, text }
    : { state: "waiting", step: APPLYING, text };
}

/** Without the automatic rollback no machine records its patches, so the times of the writes decide. */
function listOpenPatches(facts: ProgressFacts, { id, member, appliedMs }: Member): string[] {
  const { state, history } = facts;
  const rollback = peekResource(state, ConfigRollback, id)?.spec;
  const passed = peekResource(state, AppliedPatches, id)?.spec.passed;
  const desired = peekResource(state, ClusterMachineConfigPatch, id);
  if (passed && desired) {
    const held = rollback ? heldPatches(rollback) : [];
    return [...new Set([...held, ...changedPatches(passed, toPatchSet(desired))])];
  }
  if (member.spec.configUpToDate) return patchesBehindLastChange(state, id);
  const written = desired?.spec.patchIds.filter((patch) => {
    const stored = state.peek(refOf(ConfigPatch, patch));
    return stored !== undefined && writtenMs(stored.metadata) > appliedMs;
  }) ?? [];
  const removed = history.ofPatches().filter(({ id: patch, timeMs, before }) =>
    timeMs > appliedMs && before && appliesTo(member.metadata, before.labels) &&
    !desired?.spec.patchIds.includes(patch)
  );
  return [...new Set([...written, ...removed.map((change) => change.id)])];
}

/** The last write of a patch, and whether the caller may read it. */
function findPatchWrite(
  facts: ProgressFacts,
  id: string,
): { timeMs: number; labels: Metadata["labels"][]; changes: Change[] } | undefined {
  const stored = facts.state.peek(refOf(ConfigPatch, id))?.metadata;
  const past = facts.history.ofPatches().find((change) => change.id === id);
  if (stored?.phase !== "running") {
    const labels = past?.before ? [past.before.labels] : [];
    return past?.verb === "deleted"
      ? { timeMs: past.timeMs, labels, changes: describeChange(facts, past) }
      : undefined;
  }
  const timeMs = writtenMs(stored);
  const isLast = past?.after !== undefined && Math.abs(past.timeMs - timeMs) < GENERATION_MS;
  const labels = [stored.labels, ...isLast && past.before ? [past.before.labels] : []];
  if (!facts.mayRead(stored)) return { timeMs, labels, changes: [] };
  const [recorded] = describeChange(facts, isLast ? past : undefined);
  return { timeMs, labels, changes: [recorded ?? describeWrite(stored)] };
}

/**
 * The rollout, or its watch. `others` are the cluster's other operations: the configurations that
 * they change are part of them.
 */
export function configOperation(
  facts: ProgressFacts,
  configs: ConfigState,
  others: readonly Operation[],
): OperationDraft | undefined {
  const joining = new Set(
    others.filter(({ kind }) => kind === "join").flatMap(({ machines }) => machines)
      .flatMap(({ id, state }) => state === "done" ? [] : id),
  );
  const isExplained = others.some(({ kind }) => kind !== "manifests");
  const open = configs.open.filter(({ id, patches }) =>
    !joining.has(id) && (patches.length > 0 || !isExplained)
  );
  const isWatching = open.every(({ position }) => position.state === "skipped");
  const patches = isWatching ? configs.watched : [...new Set(open.flatMap((one) => one.patches))];
  if (isWatching && patches.length === 0) return undefined;
  const writes = patches.flatMap((id) => findPatchWrite(facts, id) ?? []);
  const startedMs = writes.length > 0
    ? writes.reduce((ms, { timeMs }) => Math.min(ms, timeMs), Infinity)
    : findStartMs(facts, open);
  const done = configs.settled.filter(({ member: { metadata }, applied, appliedMs }) =>
    applied.spec.lastChange !== undefined && appliedMs >= startedMs &&
    (writes.length < Math.max(1, patches.length) ||
      writes.some(({ labels }) => labels.some((each) => appliesTo(metadata, each))))
  );
  const positioned = [
    ...done.map((one) => ({ ...one, position: { ...DONE, sinceMs: one.appliedMs } })),
    ...open,
  ];
  if (positioned.length === 0) return undefined;
  const canaries = findCanaries(facts, positioned, isWatching);
  const machines = positioned.map(({ id, member, position }) => ({
    ...machineAt(facts, member, position),
    isCanary: canaries.has(id),
  }));
  const changes = patches.length > 0
    ? writes.flatMap((write) => write.changes).sort((a, b) => b.timeMs - a.timeMs)
    : describeOtherChange(facts, startedMs);
  return {
    kind: "config",
    title: `Rolling out ${subjectOfChanges(changes)}`,
    summary: summarize(machines, "done"),
    steps: STEPS,
    machines,
    changes,
    startedMs: isFinite(startedMs) ? startedMs : 0,
    ...isWatching && { phase: "watching", watchUntilMs: configs.watchUntilMs },
  };
}

/** Names a configuration change within a sentence, such as "patch no-forward". */
export function subjectOfChanges(changes: readonly Change[]): string {
  const patches = changes.filter(({ type }) => type === ConfigPatch.type);
  if (patches.length === 0) return "a configuration change";
  const names = listedNames(patches.map(({ name }) => name));
  const noun = patches.length === 1 ? "patch" : "patches";
  if (patches.every(({ verb }) => verb === "deleted")) return `the deletion of ${noun} ${names}`;
  return patches.length === 1 ? `patch ${names}` : `the change of patches ${names}`;
}

function findStartMs({ state }: ProgressFacts, open: readonly OpenMachine[]): number {
  return open.reduce((ms, { id }) => {
    const config = state.peek(refOf(ClusterMachineConfig, id));
    return config ? Math.min(ms, writtenMs(config.metadata)) : ms;
  }, Infinity);
}

function describeOtherChange(facts: ProgressFacts, startedMs: number): Change[] {
  return describeChange(
    facts,
    findClusterChange(
      facts,
      [Cluster, MachineSet, ConfigSecret],
      ({ timeMs }) => Math.abs(startedMs - timeMs) < GENERATION_MS,
    ),
  );
}

/** The record of a canary ends before the rollout. It was the first machine to get a tested change. */
function findCanaries(
  { state, cluster }: ProgressFacts,
  machines: readonly (Member & { readonly position: Position })[],
  isWatching: boolean,
): Set<string> {
  if (machines.length < 2 || isWatching) return new Set();
  const { canaries = [], watched = [] } =
    peekResource(state, ClusterCanaries, cluster.metadata.id)?.spec ?? {};
  const present = [...canaries.map(({ machine }) => machine), ...watched];
  const [first] = machines.filter(({ position }) => position.sinceMs)
    .sort((a, b) => (a.position.sinceMs ?? 0) - (b.position.sinceMs ?? 0));
  if (first === undefined || present.includes(first.id)) return new Set(present);
  if (first.position.state === "failed") return new Set([first.id]);
  const isTested = machines.some(({ id }) => {
    const test = peekResource(state, ConfigVerification, id)?.spec;
    return test !== undefined && test.phase !== TestPhase.PASSED;
  });
  return new Set(isTested ? [first.id, ...present] : present);
}
