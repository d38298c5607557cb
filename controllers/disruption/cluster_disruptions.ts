// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The controller that grants the right to take a machine down. It alone decides which machines of a
 * cluster may be down now, whatever their machine set and operation (`budget_plan.ts`).
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import { codeOf } from "../../base/errors.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import {
  every,
  type FactsOf,
  first,
  lookup,
  many,
  one,
  quiet,
  type ReaderOf,
  unread,
} from "../../cosi/inputs.ts";
import type { Plan } from "../../cosi/plan.ts";
import { instantMs, type Resource } from "../../cosi/resource.ts";
import type { KubernetesApi } from "../../kubernetes/api.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { KubernetesHealthCheckStatusSpec_State as CheckState } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { disruptionBudgetOf, limitOfSet } from "../../resources/cluster/disruption_budget.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_slots.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/kubernetes_health_check.ts";
import { KubernetesHealthCheckStatus } from "../../resources/kubernetes/kubernetes_health_check_status.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_REPLACE,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../resources/maintenance/disruption.ts";
import { findMachineHold } from "../../resources/maintenance/hold.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { isReverting, TalosUpgradeStatus } from "../../resources/talos/talos_upgrade_status.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../cluster/kubernetes_target.ts";
import { machineLockOf } from "../rollout/slot_state.ts";
import { findUnobserved, OBSERVED_SOURCES } from "../talos/observed.ts";
import { type BudgetFacts, type Claim, decideGrants, isGoverned } from "./budget_plan.ts";
import { runObjectChecks } from "./object_checks.ts";

/** The external dependencies of the budget. */
export interface BudgetPorts {
  readonly kubernetes: Pick<KubernetesApi, "list" | "listNodes">;
  readonly clock: Pick<Clock, "nowMs">;
}

const INPUTS = {
  current: one(ClusterDisruptions),
  disruptions: many(MachineDisruption, LABEL_CLUSTER),
  statuses: unread(many(ClusterMachineStatus, LABEL_CLUSTER)),
  checks: many(KubernetesHealthCheck, LABEL_CLUSTER),
  results: many(KubernetesHealthCheckStatus, LABEL_CLUSTER),
  maintenance: one(ClusterMaintenance),
  // The controller polls while a machine waits.
  policy: quiet(first(every(RiskPolicy))),
  upgrade: quiet(one(TalosUpgradeStatus)),
  machines: lookup(MachineSet, MachineSetNode, MachineStatus, DisruptionRequest),
  slotUsers: lookup(
    MachineSetSlots,
    ClusterMachineConfigStatus,
    MachineUpgrade,
    ClusterRepairStatus,
  ),
  observed: OBSERVED_SOURCES,
  ...KUBERNETES_TARGET_INPUTS,
};

type Inputs = FactsOf<typeof INPUTS>;
type Reader = ReaderOf<typeof INPUTS>;
type Status = Resource<typeof ClusterMachineStatus>;

/** The interval at which a waiting machine is reconsidered, and a failed check repeated, in ms. */
const POLL_MS = 3_000;

/** The maximum length of a Job's output in a reason, in characters. */
const MAX_OUTPUT_LENGTH = 256;

export function clusterDisruptionsController(ports: BudgetPorts): Controller {
  // Only a failure is remembered, so that every grant follows a new run.
  const failures = new Map<string, { readonly failure: string; readonly atMs: number }>();
  return defineController({
    name: "disruption.ClusterDisruptionsController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterDisruptions,
    keepsPrimary: false,
    gather: async (cluster, reader, { inputs, signal }) => {
      const { id } = cluster.metadata;
      const facts = await gatherBudgetFacts(ports, cluster, inputs, reader, signal);
      const text = settingsOf(cluster.metadata).healthChecks;
      const last = failures.get(id);
      failures.delete(id);
      if (text === undefined || !decideGrants(facts).needsChecks) return { facts };
      const isRecent = last !== undefined && Math.abs(facts.nowMs - last.atMs) < POLL_MS / 2;
      const target = await findKubernetesTarget(id, reader);
      const failure = isRecent
        ? last.failure
        : await runObjectChecks(ports.kubernetes, target, text, signal, {
          nowMs: facts.nowMs,
          sinceMs: 0,
        });
      if (failure !== undefined) failures.set(id, isRecent ? last : { failure, atMs: facts.nowMs });
      const objectChecks = failure === undefined ? "passed" as const : { failure };
      return { facts: { ...facts, objectChecks } };
    },
    plan: ({ metadata: { id } }, { facts }): Plan<typeof ClusterDisruptions> => {
      const { spec } = decideGrants(facts);
      if (facts.claims.length === 0 && spec.lastMachine === "") {
        return { kind: "destroy", reason: "no machine is taken down" };
      }
      const retryAfterMs = spec.waits.length > 0 ? POLL_MS : 20 * POLL_MS;
      return { kind: "write", labels: { [LABEL_CLUSTER]: id }, spec, retryAfterMs };
    },
  });
}

async function gatherBudgetFacts(
  ports: BudgetPorts,
  cluster: Resource<typeof Cluster>,
  inputs: Inputs,
  reader: Reader,
  signal: AbortSignal,
): Promise<BudgetFacts> {
  const { id } = cluster.metadata;
  const nowMs = ports.clock.nowMs();
  const { healthChecks, failureDomain } = settingsOf(cluster.metadata);
  const facts: BudgetFacts = {
    current: inputs.current?.spec,
    claims: await listClaims(cluster, inputs, reader, nowMs),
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
  const mayWait = (claim: Claim): boolean =>
    claim.step < Step.READY && (claim.isControlPlane || isGoverned(claim, facts));
  if (!facts.claims.some(mayWait)) return facts;

  const statuses = await reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: id } });
  const [down, excused]: [Status[], Status[]] = [[], []];
  for (const status of statuses.filter(isDown)) {
    const node = await reader.find(MachineSetNode, status.metadata.id);
    // The removal of such a machine may be queued behind one that would wait for it.
    const isGivenUp = node?.metadata.phase === "tearingDown" || machineLockOf(node?.metadata);
    (isGivenUp ? excused : down).push(status);
  }
  const wanted = await findSlotRequests(id, inputs, down, reader);
  return {
    ...facts,
    claims: facts.claims.map((claim) => ({ ...claim, slotWantedBy: wanted.get(claim.machine) })),
    down: down.map(({ metadata }) => metadata.id),
    excused: excused.map(({ metadata }) => metadata.id),
    domains: failureDomain === undefined
      ? undefined
      : await readDomains(ports, { id, label: failureDomain, statuses }, reader, signal),
    hasUnobserved: (await findUnobserved(reader, id)).length > 0,
  };
}

/** A new machine holds no data yet, and one that is being removed counts through its grant. */
function isDown({ metadata: { annotations }, spec }: Status): boolean {
  return !spec.isRemoved && ANNOTATION_NOT_READY_REASON in annotations &&
    ANNOTATION_WAS_READY in annotations;
}

async function listClaims(
  cluster: Resource<typeof Cluster>,
  { disruptions, policy, checks, maintenance, upgrade }: Inputs,
  reader: Reader,
  nowMs: number,
): Promise<Claim[]> {
  const budget = disruptionBudgetOf(settingsOf(cluster.metadata), policy, checks.length > 0);
  const claims: Claim[] = [];
  for (const { metadata: { id, labels }, spec } of disruptions) {
    const { purpose, step, isBroken, hasStarted } = spec;
    const isRequested = purpose === Purpose.REBOOT || purpose === Purpose.DRAIN;
    const isUrgent = isRequested && (await reader.find(DisruptionRequest, id))?.spec.now;
    const set = await reader.find(MachineSet, labels[LABEL_MACHINE_SET] ?? "");
    claims.push({
      machine: id,
      disruption: spec.id,
      purpose,
      step,
      isBroken,
      hasStarted,
      sinceMs: instantMs(spec.since),
      isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels,
      limit: limitOfSet(budget, set, purpose),
      hold: isUrgent || purpose === Purpose.REPAIR
        ? undefined
        : findMachineHold(maintenance?.spec, id, nowMs)?.blocker,
      skipsJobs: purpose === Purpose.UPGRADE && isReverting(cluster.spec.talosVersion, upgrade),
    });
  }
  return claims;
}

/** For each machine that waits for the budget, what else waits for a rollout slot of its set. */
async function findSlotRequests(
  cluster: string,
  { current, disruptions }: Inputs,
  down: readonly Status[],
  reader: Reader,
): Promise<Map<string, Claim["slotWantedBy"]>> {
  const waiting = new Set(current?.spec.waits.map(({ machine }) => machine));
  const bySet = Map.groupBy(
    disruptions.filter(({ metadata }) => waiting.has(metadata.id)),
    ({ metadata }) => metadata.labels[LABEL_MACHINE_SET] ?? "",
  );
  const repairs = (await reader.find(ClusterRepairStatus, cluster))?.spec.cases ?? [];
  const wanted = new Map<string, Claim["slotWantedBy"]>();
  for (const [set, waiters] of bySet) {
    const slots = (await reader.find(MachineSetSlots, set))?.spec.slots ?? [];
    const labels = { [LABEL_MACHINE_SET]: set };
    const patched = (await reader.list(ClusterMachineConfigStatus, { labels }))
      .filter(({ spec }) => spec.slotRequest).map(({ metadata }) => metadata.id);
    let by: Claim["slotWantedBy"] = patched.length > 0 ? "patch" : undefined;
    for (const { metadata: { id, labels } } of down) {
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
  const nodes = target && await kubernetes.listNodes(target, { signal }).catch((error) => {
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
