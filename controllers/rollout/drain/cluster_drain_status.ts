// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one controller that moves replicas off a node, and allows its change, whatever the operation.
 * Start with `rule.ts`. It reads the pods only while a node waits, or a drained workload is down.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { listerOf } from "../../../adapters/kubernetes/collections.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  first,
  lookup,
  one,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type ClusterDrainStatusSpec,
  RefusedEvictionSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { waitsForReplicas } from "../../../resources/cluster/disruption_budget.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { type DrainPlan, planDrains } from "./cluster_plan.ts";
import { gatherConfirmed } from "./confirmation.ts";
import { evictPods, type Refusal } from "./evictions.ts";
import {
  type DrainFacts,
  type DrainRequest,
  isInPlace,
  isWaiting,
  type RolloutNodes,
} from "./facts.ts";
import { listRequests, readRolloutNodes, REQUEST_SOURCES } from "./requests.ts";
import { hasSameKeys } from "./rollout_workloads.ts";
import { isBlocked } from "./decision.ts";

/** The external dependencies of this controller. */
export interface ClusterDrainPorts {
  readonly kubernetes: Pick<KubernetesApi, "list" | "listReduced" | "find" | "evict">;
  readonly clock: Pick<Clock, "nowMs">;
}

const INPUTS = {
  current: quiet(one(ClusterDrainStatus)),
  maintenance: one(ClusterMaintenance),
  policy: quiet(first(every(RiskPolicy))),
  requests: REQUEST_SOURCES,
  others: lookup(HealthGateFailure, MachineUpgrade, ClusterRepairStatus),
  ...KUBERNETES_TARGET_INPUTS,
};

type Reader = ReaderOf<typeof INPUTS>;
type Facts = DrainFacts & {
  readonly target: KubernetesTarget | undefined;
  readonly plan?: DrainPlan;
};

/** The intervals between two passes, in ms. A large cluster's passes cost more. */
const POLL_MS = { draining: 1_000, blocked: 3_000, idle: 10_000, down: 30_000, perPod: 0.02 };

export function clusterDrainStatusController(ports: ClusterDrainPorts): Controller {
  return defineController({
    name: "disruption.ClusterDrainStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterDrainStatus,
    gather: async (cluster, reader, { inputs, signal }) => ({
      found: await gatherFacts(ports, cluster, inputs, reader, signal),
    }),
    plan: ({ metadata: { id } }, { found }): Plan<typeof ClusterDrainStatus, DrainPlan> => {
      const plan = found.plan ?? planDrains(found);
      const { spec } = plan;
      const write = { kind: "write", labels: { [LABEL_CLUSTER]: id }, spec } as const;
      if (spec.drains.length + spec.rollouts.length + spec.avoidedNodes.length === 0) {
        if (spec.downWorkloads.length > 0) {
          return { ...write, retryAfterMs: nextPollMs(plan, found) };
        }
        // A finalizer that came and went with each rollout would conflict with users' writes.
        return found.waitsForReplicas || found.stored !== undefined
          ? write
          : { kind: "destroy", reason: "no node is drained" };
      }
      return {
        ...write,
        retryAfterMs: nextPollMs(plan, found),
        ...plan.evictions.length > 0 && { action: plan },
      };
    },
    act: async (_cluster, { spec, evictions }, { facts: { found: { target } }, signal }) => {
      if (target === undefined) return {};
      const refusals = await evictPods(ports.kubernetes, target, evictions, signal).catch(
        (error): Refusal[] => {
          if (codeOf(error) === undefined || signal.aborted) throw error;
          return evictions.map((pod) => ({ pod, budget: "", reason: formatError(error) }));
        },
      );
      return { drains: withRefusals(spec, refusals).drains };
    },
  });
}

/** Adds the results of the evictions. */
export function withRefusals(
  spec: ClusterDrainStatusSpec,
  refusals: readonly Refusal[],
): ClusterDrainStatusSpec {
  const added = refusals.map(({ pod, budget, reason }) =>
    create(RefusedEvictionSchema, { pod: pod.uid, budget, reason })
  );
  const drains = spec.drains.map((drain) => ({
    ...drain,
    refusals: [
      ...drain.refusals.filter(({ pod }) => !spec.evictions.includes(pod)),
      ...added.filter(({ pod }) => drain.pods.includes(pod)),
    ],
  }));
  return { ...spec, drains };
}

function nextPollMs({ spec, evictions }: DrainPlan, { cluster, requests, nowMs }: Facts): number {
  if (spec.evictions.length > evictions.length) return 0;
  if (requests.length === 0 && spec.downWorkloads.length > 0) {
    // Most come back within seconds of their node, and some never do.
    const downMs = Math.min(
      ...spec.downWorkloads.map(({ sinceMs }) => sinceMs ? Math.abs(nowMs - sinceMs) : 0),
    );
    return Math.min(Math.max(POLL_MS.blocked, downMs / 10), POLL_MS.down);
  }
  if (requests.every(({ stage }) => stage === "changing" || stage === "suspended")) {
    return POLL_MS.idle;
  }
  const pods = typeof cluster === "object" ? cluster.pods.length : 0;
  return Math.max(
    spec.drains.some(isBlocked) ? POLL_MS.blocked : POLL_MS.draining,
    pods * POLL_MS.perPod,
  );
}

async function gatherFacts(
  { kubernetes, clock }: ClusterDrainPorts,
  { metadata }: Resource<typeof Cluster>,
  { current, maintenance, policy }: FactsOf<typeof INPUTS>,
  reader: Reader,
  signal: AbortSignal,
): Promise<Facts> {
  const [{ id }, stored, settings] = [metadata, current?.spec, settingsOf(metadata)];
  const waits = waitsForReplicas(settings, policy);
  const before = await listRequests(id, reader, clock.nowMs());
  const awaitsReturn = before.length === 0 && Boolean(stored?.downWorkloads.length);
  const target = before.some(isWaiting) || awaitsReturn
    ? await findKubernetesTarget(id, reader)
    : undefined;
  const gather = async (cluster: Facts["cluster"]): Promise<Facts> => {
    const all = cluster === undefined
      ? before
      : mergeRequests(before, await listRequests(id, reader, clock.nowMs()));
    const requests = waits || all.some(isInPlace) ? all : [];
    return {
      stored,
      requests,
      target,
      cluster,
      rollouts: await listRollouts(id, requests.filter(isWaiting), stored, reader),
      exempt: settings.exemptWorkloads,
      standbys: settings.standbyWorkloads,
      waitsForReplicas: waits,
      attempts: {
        patchAttempt: maintenance?.spec.patchAttempt ?? 0,
        drainAttempt: maintenance?.spec.drainAttempt ?? 0,
        upgradeAttempt: settings.upgradeAttempt ?? "",
      },
      failedNodes: stored?.avoidedNodes.length ? await listFailedNodes(id, reader) : [],
      isFixWaiting: cluster !== undefined && await isFixWaiting(id, reader),
      nowMs: clock.nowMs(),
    };
  };
  if (target === undefined) {
    return await gather(before.some(isWaiting) ? "the cluster has no Kubernetes API" : undefined);
  }
  const list = listerOf(kubernetes, target, { signal });
  const find = (path: string) => kubernetes.find(target, path, { signal });
  return await gatherConfirmed({ list, find, signal }, stored, gather);
}

/**
 * Listing the pods takes time. A pause that has begun meanwhile counts, but neither a cordon nor the
 * end of a change does, because the list may be older.
 */
function mergeRequests(
  before: readonly DrainRequest[],
  after: readonly DrainRequest[],
): DrainRequest[] {
  const earlier = new Map(before.map((request) => [request.machine, request]));
  const merged = new Map(earlier.entries().filter(([, request]) => !isWaiting(request)));
  for (const request of after) {
    const isNew = request.stage === "draining" &&
      earlier.get(request.machine)?.stage !== "draining";
    merged.set(request.machine, isNew ? { ...request, stage: "uncordoned" } : request);
  }
  return [...merged.values()].sort((left, right) => left.machine.localeCompare(right.machine));
}

async function listRollouts(
  cluster: string,
  waiting: readonly DrainRequest[],
  stored: ClusterDrainStatusSpec | undefined,
  reader: Reader,
): Promise<RolloutNodes[]> {
  const distinct = new Map(
    [...stored?.rollouts ?? [], ...waiting].map(({ keys }) => [keys.join(), keys]),
  );
  const rollouts = await Promise.all(
    distinct.values().map((keys) => readRolloutNodes(cluster, keys, reader)),
  );
  return rollouts.filter((rollout) =>
    rollout.pending.size > 0 || waiting.some((request) => hasSameKeys(request, rollout))
  );
}

async function listFailedNodes(cluster: string, reader: Reader): Promise<string[]> {
  const failures = await reader.list(HealthGateFailure, { labels: { [LABEL_CLUSTER]: cluster } });
  const identities = await Promise.all(
    failures.map(({ metadata }) => reader.find(ClusterMachineIdentity, metadata.id)),
  );
  return identities.flatMap((identity) => identity?.spec.nodename ?? []);
}

async function isFixWaiting(cluster: string, reader: Reader): Promise<boolean> {
  const options = { labels: { [LABEL_CLUSTER]: cluster } };
  const operations = [
    ...await reader.list(ClusterMachineConfigStatus, options),
    ...await reader.list(MachineUpgrade, options),
  ];
  const repairs = (await reader.find(ClusterRepairStatus, cluster))?.spec.cases ?? [];
  return operations.some(({ spec }) => spec.slotRequest === SlotRequest.UNHEALTHY) ||
    repairs.some(({ step }) => step === "queued");
}
