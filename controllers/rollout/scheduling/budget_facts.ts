// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what a cluster's disruption budget depends on. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import {
  type FactsOf,
  group,
  lookup,
  many,
  one,
  quiet,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { KubernetesHealthCheckStatusSpec_State as CheckState } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { disruptionBudgetOf, limitOfSet } from "../../../resources/cluster/disruption_budget.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_REPLACE,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { isReverting, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { findUnobserved, OBSERVED_SOURCES } from "../../shared/observed.ts";
import { type BudgetFacts, type Candidate, isGoverned } from "./budget_plan.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isHookWait, lacksRolloutSlot } from "../../safety/guards/operation_ids.ts";
import { NODES } from "../../../adapters/kubernetes/cluster_objects.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { listRebootFreeRequests } from "./reboot_free.ts";
import { parallelismOf } from "./parallelism.ts";
import { HOLD_INPUTS, readHolds } from "../../safety/guards/holds.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { asGuarded, findRefusal, type Refusals } from "../../safety/guards/guards.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { CLUSTER_CHECK_INPUTS, findClusterChecks } from "../../safety/evidence/cluster_checks.ts";
import { cordonOf } from "./leftover_cordons.ts";

/** The external dependencies of the budget. */
export interface BudgetPorts {
  readonly kubernetes: Pick<KubernetesApi, "list" | "listReduced" | "listNodes">;
  readonly clock: Pick<Clock, "nowMs">;
}

/** The inputs, for a Cluster. */
export const BUDGET_INPUTS = {
  current: one(ClusterDisruptions),
  disruptions: many(MachineDisruption, LABEL_CLUSTER),
  statuses: unread(many(ClusterMachineStatus, LABEL_CLUSTER)),
  checks: many(KubernetesHealthCheck, LABEL_CLUSTER),
  results: many(KubernetesHealthCheckStatus, LABEL_CLUSTER),
  maintenance: unread(one(ClusterMaintenance)),
  holds: unread(quiet(group(HOLD_INPUTS))),
  // The controller polls while a machine waits.
  upgrade: quiet(one(TalosUpgradeStatus)),
  restore: quiet(one(RestoreCheck)),
  machines: lookup(MachineSet, MachineSetNode, MachineStatus, ClusterMachineConfig),
  slotUsers: lookup(
    MachineSetSlots,
    ClusterMachineConfigStatus,
    MachineUpgrade,
    ClusterRepairStatus,
  ),
  observed: OBSERVED_SOURCES,
  ...CLUSTER_CHECK_INPUTS,
};

type Inputs = FactsOf<typeof BUDGET_INPUTS>;
type Reader = ReaderOf<typeof BUDGET_INPUTS>;
type Status = Resource<typeof ClusterMachineStatus>;

/** The maximum length of a Job's output in a reason, in characters. */
const MAX_OUTPUT_LENGTH = 256;

/** Reads the candidates of these disruptions, and the machines that are down. */
export async function gatherBudgetFacts(
  ports: BudgetPorts,
  cluster: Resource<typeof Cluster>,
  inputs: Inputs,
  reader: Reader,
  signal: AbortSignal,
): Promise<BudgetFacts> {
  const { id } = cluster.metadata;
  const nowMs = ports.clock.nowMs();
  const healthChecks = await findClusterChecks(cluster, reader);
  const { failureDomain } = settingsOf(cluster.metadata);
  const facts: BudgetFacts = {
    current: inputs.current?.spec,
    candidates: await listCandidates(cluster, inputs, reader, nowMs),
    down: [],
    excused: [],
    domains: failureDomain === undefined ? undefined : new Map(),
    hasUnobserved: false,
    jobs: inputs.checks.filter(({ metadata }) => metadata.phase === "running").map((check) => {
      const name = check.metadata.id;
      const result = inputs.results.find(({ metadata }) => metadata.id === name)?.spec;
      const failure = (result?.output || result?.error || "").slice(0, MAX_OUTPUT_LENGTH);
      const isPassed = result?.state === CheckState.PASSED;
      return { name, round: result?.checkRound, isPassed, failure };
    }),
    objectChecks: healthChecks === undefined ? undefined : "due",
    nowMs,
  };
  const mayWait = (candidate: Candidate): boolean =>
    candidate.step < Step.READY &&
    (candidate.isControlPlane || isGoverned(candidate, facts) ||
      Boolean(candidate.drainBlocker ?? candidate.leaving));
  if (!facts.candidates.some(mayWait)) return facts;

  const statuses = await reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: id } });
  const [down, excused]: [Status[], Status[]] = [[], []];
  // A restored server does not know whether these were drained. A removal counts through its slot.
  const cordoned = (inputs.restore?.spec.cordoned ?? []).filter((machine) =>
    !facts.current?.grants.some((slot) =>
      slot.machine === machine && slot.purpose === Purpose.REMOVAL
    )
  );
  const isUnavailable = (status: Status): boolean =>
    isDown(status) || cordoned.includes(status.metadata.id);
  for (const status of statuses.filter(isUnavailable)) {
    const node = await reader.find(MachineSetNode, status.metadata.id);
    // The removal of such a machine may be queued behind one that would wait for it.
    const isGivenUp = node?.metadata.phase === "tearingDown" || machineLockOf(node?.metadata);
    const hasFailed = isDown(status) || !(LABEL_CONNECTED in status.metadata.labels);
    (isGivenUp && hasFailed ? excused : down).push(status);
  }
  // A machine that dies during its removal keeps its slot and its cordon, in case it comes back.
  excused.push(
    ...statuses.filter((status) => !staysInCluster(status)).filter(({ metadata: { id, labels } }) =>
      !(LABEL_CONNECTED in labels) &&
      facts.candidates.some((candidate) =>
        candidate.machine === id && candidate.isBroken && !candidate.hasStarted
      )
    ),
  );
  // A machine that has joined with a bad configuration needs its fix too.
  const isUnreadyButUp = (status: Status): boolean =>
    !status.spec.ready && !isDown(status) && staysInCluster(status);
  const unready = statuses.filter((status) => down.includes(status) || isUnreadyButUp(status));
  const wanted = await findSlotRequests(id, inputs, unready, reader);
  return {
    ...facts,
    candidates: facts.candidates.map((candidate) => ({
      ...candidate,
      slotWantedBy: wanted.get(candidate.machine),
    })),
    down: down.map(({ metadata }) => metadata.id),
    failed: down.filter(isDown).map(({ metadata }) => metadata.id),
    excused: excused.map(({ metadata }) => metadata.id),
    domains: failureDomain === undefined
      ? undefined
      : await readDomains(ports, { id, label: failureDomain, statuses }, reader, signal),
    hasUnobserved: (await findUnobserved(reader, id)).length > 0,
  };
}

/** A new machine holds no data yet, and one that is being removed counts through its slot. */
function isDown(status: Status): boolean {
  const { metadata: { annotations }, spec } = status;
  const hasStoppedServing = ANNOTATION_NOT_READY_REASON in annotations &&
    spec.degradedSince === undefined;
  // A status stays ready through the first seconds of a silence, again after each server start.
  const isAway = hasStoppedServing || spec.silentSince !== undefined;
  return isAway && staysInCluster(status) && ANNOTATION_WAS_READY in annotations;
}

async function listCandidates(
  cluster: Resource<typeof Cluster>,
  { disruptions, upgrade }: Inputs,
  reader: Reader,
  nowMs: number,
): Promise<Candidate[]> {
  const budget = disruptionBudgetOf(settingsOf(cluster.metadata));
  const candidates: Candidate[] = [];
  for (const { metadata, spec } of disruptions) {
    const { id, labels } = metadata;
    const { purpose, step, isBroken, hasStarted } = spec;
    const set = await reader.find(MachineSet, labels[LABEL_MACHINE_SET] ?? "");
    const limit = purpose === Purpose.REMOVAL && set?.metadata.phase === "running" &&
      parallelismOf(set.spec.deleteStrategy, set.spec.deleteStrategyConfig);
    const slots = await reader.find(MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
    const turn = findSlotWait(spec, slots?.spec.stoppedSlots[id]);
    const holds = step === Step.QUEUED
      ? { ...await readHolds({ metadata }, purpose, reader, nowMs), turn }
      : {};
    candidates.push({
      machine: id,
      disruption: spec.id,
      purpose,
      step,
      isBroken,
      hasStarted,
      sinceMs: instantMs(spec.since),
      isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels,
      cordon: cordonOf(spec),
      limit: limitOfSet(budget, set, purpose),
      holds,
      ...isHeldUnused(spec, holds) && { isHeld: true },
      leaving: limit ? { set: set.metadata.id, limit } : undefined,
      drainBlocker: findDrainBlocker(spec),
      ...hasFailedHook(spec) && { hasFailedHook: true },
      skipsJobs: purpose === Purpose.UPGRADE && isReverting(cluster.spec.talosVersion, upgrade),
    });
  }
  return candidates;
}

/** A cordoned node keeps its slot, because it still uses the budget. */
function hasFailedHook({ blockerCode, cordoned }: MachineDisruptionSpec): boolean {
  return blockerCode === DisruptionReason.HookFailed.code && !cordoned;
}

/** A slot outlasts a maintenance window. */
function isHeldUnused(record: MachineDisruptionSpec, holds: Partial<Refusals>): boolean {
  const hold = findRefusal(asGuarded(record), { ...holds, window: undefined, turn: undefined });
  return hold !== undefined && !record.cordoned && !record.hasStarted;
}

/** Why the scheduler does not let the machine go down. */
function findSlotWait(record: MachineDisruptionSpec, stop: string | undefined): Reason | undefined {
  if (lacksRolloutSlot(record)) return RolloutReason.WaitingForRolloutSlot();
  return stop === undefined || record.isBroken
    ? undefined
    : RolloutReason.WaitingForHealthyMachine(stop);
}

/**
 * Why a drain makes no progress by itself. The record also repeats the budget's own waits, which must
 * not come back as a blocker: the two controllers would pass a wait that has ended back and forth.
 */
function findDrainBlocker(record: MachineDisruptionSpec): Reason | undefined {
  const { drainWait, reason, reasonCode, blocker, blockerCode } = record;
  if (isHookWait(blockerCode)) return storedReason(blockerCode, blocker);
  const isBlocked = drainWait === DrainWait.BLOCKED || drainWait === DrainWait.TIMED_OUT;
  return isBlocked ? storedReason(reasonCode, reason) : undefined;
}

/** For each machine that waits for the budget or its drain, what else waits for a rollout slot of its set. */
async function findSlotRequests(
  cluster: string,
  { current, disruptions }: Inputs,
  unready: readonly Status[],
  reader: Reader,
): Promise<Map<string, Candidate["slotWantedBy"]>> {
  const waiting = new Set(current?.spec.waits.map(({ machine }) => machine));
  const bySet = Map.groupBy(
    disruptions.filter(({ metadata, spec }) => waiting.has(metadata.id) || findDrainBlocker(spec)),
    ({ metadata }) => metadata.labels[LABEL_MACHINE_SET] ?? "",
  );
  const repairs = (await reader.find(ClusterRepairStatus, cluster))?.spec.cases ?? [];
  const wanted = new Map<string, Candidate["slotWantedBy"]>();
  for (const [set, waiters] of bySet) {
    const slots = (await reader.find(MachineSetSlots, set))?.spec.slots ?? [];
    const labels = { [LABEL_MACHINE_SET]: set };
    const configs = await reader.list(ClusterMachineConfigStatus, { labels });
    const patched = configs.filter(({ spec }) => spec.slotRequest).map(({ metadata }) =>
      metadata.id
    );
    let by: Candidate["slotWantedBy"] = patched.length > 0 ? "patch" : undefined;
    const desired = await reader.list(ClusterMachineConfig, { labels });
    if (listRebootFreeRequests(configs, desired).length > 0) by = "fix";
    for (const { metadata: { id, labels } } of unready) {
      if (labels[LABEL_MACHINE_SET] !== set || slots.some(({ machine }) => machine === id)) {
        continue;
      }
      // etcd takes no successor while a control plane has a slot.
      const isReplaced = LABEL_CONTROL_PLANE_ROLE in labels &&
        ANNOTATION_REPLACE in ((await reader.find(MachineSetNode, id))?.metadata.annotations ?? {});
      const hasFix = isReplaced || patched.includes(id) ||
        (await reader.find(MachineUpgrade, id))?.spec.standing === UpgradeState.DUE ||
        repairs.some(({ machine, step }) => machine === id && step === "queued");
      if (hasFix) by = "fix";
    }
    for (const { metadata } of waiters) wanted.set(metadata.id, by);
  }
  return wanted;
}

/** The value of a label for each machine: that of its Node, or else its own. */
async function readDomains(
  { kubernetes }: BudgetPorts,
  { id, label, statuses }: { id: string; label: string; statuses: readonly Status[] },
  reader: Reader,
  signal: AbortSignal,
): Promise<Map<string, string>> {
  const target = await findKubernetesTarget(id, reader);
  const listing = target &&
    (kubernetes.listReduced?.(target, NODES, { signal }) ??
      kubernetes.listNodes(target, { signal }));
  const nodes = await listing?.catch((error) => {
    if (codeOf(error) === undefined || signal.aborted) throw error;
  });
  const ofNodes = new Map((nodes ?? []).map(({ name, labels }) => [name, labels[label]]));
  const domains = new Map<string, string>();
  for (const { metadata } of statuses) {
    const value = ofNodes.get(metadata.labels[LABEL_NODE_NAME] ?? "") ??
      (await reader.find(MachineStatus, metadata.id))?.metadata.labels[label];
    if (typeof value === "string") domains.set(metadata.id, value);
  }
  return domains;
}
