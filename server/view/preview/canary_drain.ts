// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says whether the canary of a change that needs no reboot is drained, and why not. @module */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { readNode } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  type ClusterPods,
  planCanaryPods,
  readClusterPods,
  workloadsOf,
} from "../../../controllers/rollout/disruption/canary_pods.ts";
import { runObjectChecks } from "../../../controllers/safety/evidence/health_checks.ts";
import {
  BUDGET_INPUTS,
  gatherBudgetFacts,
} from "../../../controllers/rollout/scheduling/budget_facts.ts";
import { assignBudgetSlots } from "../../../controllers/rollout/scheduling/budget_plan.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { readMachineSettings } from "../../../controllers/shared/machine_settings.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { drainsCanary } from "../../../resources/cluster/disruption_budget.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { type Effect, type Member, type PreviewContext, readerOf } from "./context.ts";
import type { Difference } from "./differences.ts";
import { peekClusterChecks } from "../../../controllers/safety/evidence/cluster_checks.ts";

/** The drain itself does not wait much longer for the Kubernetes API, in ms. */
const LOOKUP_MS = 4_000;

/** The number of possible canaries whose pods are examined. */
const MAX_CANDIDATES = 20;

/** A machine that may become the canary. */
export interface Candidate {
  readonly node: string;
  readonly podSelector: string | undefined;
}

/** One sentence for each cluster that drains its canaries. `effects` may announce a reboot. */
export async function predictCanaryDrains(
  context: PreviewContext,
  differences: readonly (Difference & { readonly reboot: Reboot })[],
  effects: readonly Effect[],
): Promise<Effect[]> {
  const { before, after } = context;
  const policy = peekResource(after, RiskPolicy, RISK_POLICY_ID);
  const tested = differences.filter(({ reboot, settings = [] }) =>
    reboot !== Reboot.YES &&
    settings.some(({ effect }) => reboot === Reboot.NO ? !effect.isInert : effect.isRebootUnknown)
  );
  const predicted = [...Map.groupBy(tested, ({ cluster }) => cluster)].map(async ([id, own]) => {
    const cluster = peekResource(after, Cluster, id);
    const members = own.flatMap(({ members }) => members);
    const workers = members.filter(({ metadata }) => !isControlPlane(metadata));
    const drained = (workers.length > 0 ? workers : members).filter(({ metadata }) =>
      drainsCanary(readMachineSettings(after, id, metadata.id), policy)
    );
    // A Kubernetes upgrade has no canary, and a canary that reboots gets the full drain.
    const isOther = cluster?.spec.kubernetesVersion !==
        peekResource(before, Cluster, id)?.spec.kubernetesVersion ||
      effects.some(({ ref, weight, machines }) =>
        ref.id === id && weight === Weight.REBOOTS && machines === undefined
      );
    const text = cluster && !isOther && await describeCluster(context, cluster, drained);
    return text ? [{ ref: refOf(Cluster, id), weight: Weight.NOTHING, text }] : [];
  });
  return (await Promise.all(predicted)).flat();
}

function undrained(blocker: string): string {
  return `The canary is not drained before the change: ${blocker}.`;
}

async function describeCluster(
  context: PreviewContext,
  cluster: Resource<typeof Cluster>,
  members: readonly Member[],
): Promise<string | undefined> {
  const { kubernetes, before, after } = context;
  const [first] = members;
  const target = await findKubernetesTarget(cluster.metadata.id, readerOf(before));
  if (kubernetes === undefined || target === undefined || first === undefined) return undefined;
  const candidates = members.slice(0, MAX_CANDIDATES).map(({ metadata: { id } }) => ({
    node: peekResource(before, ClusterMachineStatus, id)?.metadata.labels[LABEL_NODE_NAME] ?? "",
    podSelector: readMachineSettings(after, cluster.metadata.id, id).drainPodSelector,
  }));
  const signal = AbortSignal.timeout(LOOKUP_MS);
  try {
    const pods = await readClusterPods((path) => kubernetes.list(target, path, { signal }));
    const refusal = await findRefusal(context, cluster, first, { kubernetes, target, signal });
    return refusal === undefined ? describeCanaryDrain(pods, candidates) : undrained(refusal);
  } catch (error) {
    if (codeOf(error) === undefined && !signal.aborted) throw error;
    return undrained("the Kubernetes API does not list the pods in time");
  }
}

/** Asks the disruption budget and the health checks. Jobs and requests run only for the drain itself. */
async function findRefusal(
  { after, nowMs }: PreviewContext,
  cluster: Resource<typeof Cluster>,
  { metadata }: Member,
  { kubernetes, target, signal }: {
    readonly kubernetes: Pick<KubernetesApi, "list">;
    readonly target: KubernetesTarget;
    readonly signal: AbortSignal;
  },
): Promise<string | undefined> {
  const reader = readerOf(after);
  const inputs = await readInputs(BUDGET_INPUTS, cluster, reader);
  const others = inputs.disruptions.filter((each) => each.metadata.id !== metadata.id);
  const own = { metadata, spec: create(MachineDisruption.schema, { purpose: Purpose.CANARY }) };
  const listNodes = async () =>
    (await kubernetes.list(target, "/api/v1/nodes", { signal })).map(readNode);
  const facts = await gatherBudgetFacts(
    { kubernetes: { ...kubernetes, listNodes }, clock: { nowMs: () => nowMs } },
    cluster,
    { ...inputs, disruptions: [...others, own] },
    reader,
    signal,
  );
  // The change itself waits for locks, pauses and windows.
  const candidates = facts.candidates.map((each) =>
    each.machine === metadata.id ? { ...each, holds: {}, sinceMs: nowMs } : each
  );
  const { spec } = assignBudgetSlots({ ...facts, candidates, jobs: [], objectChecks: "passed" });
  const healthChecks = peekClusterChecks(after, cluster.metadata.id);
  return spec.waits.find(({ machine }) => machine === metadata.id)?.reason ??
    (healthChecks &&
        await runObjectChecks(kubernetes, target, healthChecks, signal, { nowMs, sinceMs: 0 }) ||
      undefined);
}

/** The sentence for the machines of which one becomes the canary. */
export function describeCanaryDrain(
  cluster: ClusterPods,
  candidates: readonly Candidate[],
): string {
  const plans = candidates.map(({ node, podSelector }) => ({
    node,
    ...planCanaryPods(cluster, node, podSelector),
  }));
  const { quick = [], blocked = [] } = Object.groupBy(
    plans,
    ({ blocker }) => blocker === undefined ? "quick" : "blocked",
  );
  const blockers = [...new Set(blocked.map(({ blocker }) => blocker))].slice(0, 2).join("; ");
  if (quick.length === 0) return undrained(blockers);
  const kept = quick.flatMap(({ kept }) => kept);
  return [
    "Drains the canary before the change, if that is quick.",
    ...kept.length === 0 ? [] : [
      `Pods of Jobs, with volumes or without a second replica stay: ${workloadsOf(kept)}.`,
    ],
    ...blocked.length === 0 ? [] : [
      `It is not drained if it is ${listedNames(blocked.map(({ node }) => node))}: ${blockers}.`,
    ],
  ].join(" ");
}
