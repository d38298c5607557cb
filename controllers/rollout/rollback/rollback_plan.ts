// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a machine that a patch has broken gets its earlier patches back.
 *
 * A rollback changes only one input of the generator, so secrets and versions stay current, and the
 * result is applied like any other change. The desired patches are not edited.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import { instantMs, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { isProbePod, type KubernetesPod } from "../../../adapters/kubernetes/objects.ts";
import { GateState, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type CompleteRollback,
  type ConfigRollbackSpec,
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  type ClusterMachineConfig,
  ClusterMachineConfigPatch,
} from "../../../resources/config/machine_config.ts";
import {
  changedPatches,
  ConfigRollback,
  isStillDesired,
  listRollbacks,
  outlastsEdit,
  pinsAllPatches,
  toEarlierRollback,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { isRetried } from "../../../resources/config/patch_versions.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isRefused } from "../../config/last_change.ts";
import type { Risk } from "../../safety/risk_decision.ts";
import { type FailedChange, findLateFailure } from "./late_rollback.ts";
import { isProven, isUndoDue, UNDO_POLL_MS, type UndoFacts } from "./undo.ts";
import { type BrokenWorkloadFacts, findBreakingChange } from "./broken_workload.ts";

/** The risks of the configuration that the earlier patches generate now, or why they generate none. */
export type Candidate = { readonly risks: readonly Risk[]; readonly reboots?: boolean } | {
  readonly error: string;
};

/** The inputs of the plan. */
export interface RollbackFacts extends UndoFacts, BrokenWorkloadFacts {
  readonly current: Found<typeof ConfigRollback>;
  /** The patches as users have written them. In `desired`, held ones are at their good version. */
  readonly written?: Found<typeof ClusterMachineConfigPatch>;
  readonly config: Found<typeof ClusterMachineConfig>;
  readonly failure: Found<typeof HealthGateFailure>;
  /** Generated only for a failure. */
  readonly candidate?: Candidate | undefined;
  /** The pods of the node. Listed only after a rollback, and absent if that has failed. */
  readonly pods?: readonly KubernetesPod[] | undefined;
}

type Machine = Resource<typeof ClusterMachine>;

const PODS_POLL_MS = 30_000;
const PROPOSAL_POLL_MS = 60_000;

/** Plans the ConfigRollback of a machine. */
export function planRollback(machine: Machine, facts: RollbackFacts): Plan<typeof ConfigRollback> {
  const { id } = machine.metadata;
  const attempt = facts.maintenance?.spec.patchAttempt ?? 0;
  const stored = listRollbacks(facts.current?.spec).filter(({ restored }) => restored);
  const lasting = stored.filter((each) => !hasEnded(each, facts)).map((each): ConfigRollbackSpec =>
    isSuperseded(each, facts)
      ? { ...each, isSuperseded: true }
      : { ...each, attempt, isSuperseded: false }
  );
  const earlier = lasting.map(toEarlierRollback);
  const last = lasting.at(-1);
  const keep = () => last && follow(machine, { ...last, earlier: earlier.slice(0, -1) }, facts);
  if (lasting.length < stored.length) {
    const reason = "the patches were changed or retried";
    return { ...keep() ?? { kind: "destroy", reason }, retryAfterMs: 0 };
  }
  // The watch has no evidence for a proposal of 0.5.0, and its end would release the patch.
  const current = facts.current?.spec;
  const isOldProposal = current?.proposed !== undefined && !current.admitsOtherChanges;
  if (isOldProposal && !hasEnded({ ...current, restored: current.proposed }, facts)) {
    return propose(machine, current);
  }
  const change = pinsAllPatches(last) ? undefined : findFailedChange(id, facts);
  // The failure of an upgrade or a rotation does not displace the report of a rollback.
  const isReported = change && (!last || changedPatches(change.before, change.after).length > 0);
  const next = isReported ? planNewRollback(machine, change, earlier, facts) : undefined;
  return next ?? keep() ?? { kind: "destroy", reason: "no patch has failed on the machine" };
}

function hasEnded(rollback: ConfigRollbackSpec, facts: RollbackFacts): boolean {
  return isSuperseded(rollback, facts) && !finishesFirst(rollback, facts);
}

function isSuperseded(rollback: ConfigRollbackSpec, facts: RollbackFacts): boolean {
  return isEdited(rollback, facts) || isRetried(rollback, facts.maintenance?.spec);
}

function isEdited(
  rollback: ConfigRollbackSpec,
  { desired, written = desired }: RollbackFacts,
): boolean {
  return written !== undefined && !isStillDesired(rollback, written);
}

/** An edit or a retry may be the fix, so it does not wait for a rollback that is held, is refused or has failed. */
function finishesFirst(rollback: ConfigRollbackSpec, facts: RollbackFacts): boolean {
  const { desired, written = desired, status, config, failure, isHeld } = facts;
  if (!written || !status || !config || isHeld || !outlastsEdit(rollback, written)) return false;
  const running = status.spec.clusterMachineConfigSha256;
  const hasFailed = running !== rollback.failure?.configSha256 &&
    running === failure?.spec.configSha256;
  return !hasFailed && !isRefused(status, config) && config.spec.generationError === "";
}

/** Absent if an edit of the failed patches goes first. */
function planNewRollback(
  machine: Machine,
  change: Change,
  earlier: CompleteRollback[],
  facts: RollbackFacts,
): Write<typeof ConfigRollback> | undefined {
  const { labels } = machine.metadata;
  const { patchAttempt: attempt = 0, networkTrial = "" } = facts.maintenance?.spec ?? {};
  const { failure, before, after: failed, isLate } = change;
  const blocker = findSkipReason(change, facts);
  const skipReason = blocker ??
    (isUndoDue(failure, facts)
      ? ""
      : facts.isHeld
      ? "the cluster is paused or locked, or the machine is locked"
      : "the server has just started, and checks the machine again");
  const spec = create(ConfigRollback.schema, {
    failure,
    attempt,
    networkTrial,
    failed,
    isLate,
    earlier,
    admitsOtherChanges: true,
  });
  const rollback = { ...spec, restored: before };
  if (isEdited(rollback, facts)) {
    // A rollback that the machine has refused must not begin again, or the edit would never apply.
    const goesFirst = skipReason === "" && finishesFirst(rollback, facts) &&
      facts.status?.spec.lastConfigError === "";
    return goesFirst ? follow(machine, { ...rollback, isSuperseded: true }, facts) : undefined;
  }
  if (skipReason === "") return follow(machine, rollback, facts);
  if (!isLate) {
    return { kind: "write", labels, spec: { skipReason, earlier }, retryAfterMs: UNDO_POLL_MS };
  }
  return {
    ...propose(machine, { ...spec, skipReason, proposed: before }),
    retryAfterMs: blocker === undefined ? UNDO_POLL_MS : PROPOSAL_POLL_MS,
  };
}

/** The machine holds no slot, so only this record stops the rollout and reports the failure. */
function propose(
  { metadata: { labels } }: Machine,
  spec: ConfigRollbackSpec,
): Write<typeof ConfigRollback> {
  const { summary = "", detail = "", since } = spec.failure ?? {};
  const reason = RolloutReason.RollbackProposed(summary, detail, spec.skipReason);
  return {
    kind: "write",
    labels,
    spec,
    waiting: { ...reason, sinceMs: instantMs(since) },
    blockers: changedPatches(spec.proposed, spec.failed).map((patch) => refOf(ConfigPatch, patch)),
  };
}

/** A failed change. In the health gate, the patches before it may be unknown. */
type Change = Omit<FailedChange, "before"> & {
  readonly before: FailedChange["before"] | undefined;
  readonly isLate: boolean;
};

/** The change that has failed in the machine's health gate, or else after it. */
export function findFailedChange(id: string, facts: RollbackFacts): Change | undefined {
  const { applied, desired } = facts;
  const failure = findFailure(facts);
  if (failure && desired) {
    return { failure, before: applied?.spec.passed, after: toPatchSet(desired), isLate: false };
  }
  const late = findLateFailure(id, facts) ?? findBreakingChange(id, facts);
  return late && { ...late, isLate: true };
}

/** The failure of the desired patches. Newer patches may be the fix, so they get their turn first. */
function findFailure(facts: RollbackFacts): HealthGateFailureSpec | undefined {
  const { status, config, applied, desired, failure } = facts;
  if (!status || !config || !applied || !desired) return undefined;
  const { trial, lastConfigError, applyingSha256, clusterMachineConfigSha256 } = status.spec;
  if (applied.spec.configSha256 !== clusterMachineConfigSha256) return undefined;
  if (trial?.step === TrialStep.UNDONE && isRefused(status, config)) {
    return instantMs(desired.metadata.updated) > instantMs(trial.since)
      ? undefined
      : create(HealthGateFailure.schema, {
        configSha256: applyingSha256,
        evidence: Evidence.PROBE,
        summary: "try mode failed",
        detail: lastConfigError,
        since: trial.since,
        detected: timestampFromMs(facts.nowMs),
      });
  }
  const { pending = toPatchSet(desired) } = applied.spec;
  const isCurrent = failure?.spec.configSha256 === clusterMachineConfigSha256 &&
    status.spec.gate !== GateState.NONE &&
    changedPatches(pending, toPatchSet(desired)).length === 0;
  return isCurrent && isProven(failure.spec) ? failure.spec : undefined;
}

function findSkipReason(
  { before, after, isLate, failure }: Change,
  { applied, candidate }: RollbackFacts,
): string | undefined {
  if (!before || !candidate) return "the machine's earlier patches are not known";
  if (changedPatches(before, after).length === 0) return "no patch has changed";
  if (failure.predatesPatches) return "the failure began before the patches were applied";
  if ("error" in candidate) return `the earlier patches are no longer valid: ${candidate.error}`;
  if (isLate && (candidate.reboots || applied?.spec.hasRebooted)) return "it needs a reboot";
  const [risk] = candidate.risks;
  return risk && `the rollback has a risk: ${risk.reason.message}`;
}

function follow(
  { metadata: { labels } }: Machine,
  stored: ConfigRollbackSpec,
  { status, pods }: RollbackFacts,
): Write<typeof ConfigRollback> {
  const { summary = "", detail = "", since, configSha256 } = stored.failure ?? {};
  const { gate, clusterMachineConfigSha256: running, lastChange } = status?.spec ?? {};
  // Kubernetes truncates creation times to seconds.
  const fromMs = Number(since?.seconds ?? 0n) * 1000;
  const restoredAt = stored.restoredAt ?? lastChange?.time;
  const toMs = running === configSha256 ? Infinity : instantMs(restoredAt);
  const created = pods?.filter((pod) =>
    pod.createdMs >= fromMs && pod.createdMs <= toMs && pod.phase === "Running" && !pod.isStatic &&
    !pod.isTerminating && !isProbePod(pod)
  ).map(({ namespace, name }) => `${namespace}/${name}`);
  const isComplete = stored.isComplete || gate === GateState.NONE && running !== configSha256;
  const spec = {
    ...stored,
    isComplete,
    ...isComplete && { restoredAt },
    pods: created ?? stored.pods,
  };
  const reason = RolloutReason.PatchRolledBack(summary, detail, isComplete, spec.pods);
  return {
    kind: "write",
    labels,
    spec,
    waiting: { ...reason, sinceMs: instantMs(since) },
    ...(!pods || spec.pods.length > 0) && { retryAfterMs: PODS_POLL_MS },
    ...spec.isSuperseded && { retryAfterMs: isComplete ? 0 : UNDO_POLL_MS },
  };
}
