// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Says how many machines of a cluster a change takes down at once, and warns of what could harm
 * replicated storage.
 *
 * @module
 */

import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { limitOfSet } from "../../../resources/cluster/disruption_budget.ts";
import { readDisruptionPolicy } from "../../../controllers/safety/guards/policy.ts";
import { type MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { counted, type Effect, type PreviewContext, readerOf } from "./context.ts";
import { warnOfPodBudgets } from "./pod_budgets.ts";
import { warnOfUsedBudget } from "./used_budget.ts";
import { describeOtherSoftware } from "./survey.ts";
import type { ListCalls } from "../../../adapters/kubernetes/collections.ts";

type Disruption = NonNullable<Effect["disruption"]>;

/** A suggestion is not worth a slower plan, in ms. */
const LOOKUP_MS = 2_000;

/** How a set's machines go down, within the set's own limit and the cluster's budget. */
export function disruptionOf(
  state: StateView,
  set: Resource<typeof MachineSet>,
  purpose: Purpose,
  setLimit: number,
): Disruption {
  const { budget } = readDisruptionPolicy(state, set.metadata.labels[LABEL_CLUSTER] ?? "");
  const limit = limitOfSet(budget, set, purpose);
  const atOnce = Math.min(setLimit, limit);
  return { purpose, limit, atOnce, isControlPlane: isControlPlane(set.metadata) };
}

/** The most machines that these effects on one cluster have down at once. */
export function countAtOnce(effects: readonly Effect[]): number {
  const all = effects.flatMap(({ disruption, machines = [] }) =>
    disruption ? { ...disruption, atOnce: Math.min(disruption.atOnce, machines.length) } : []
  );
  const { planes = [], workers = [] } = Object.groupBy(
    all,
    ({ isControlPlane }) => isControlPlane ? "planes" : "workers",
  );
  const sum = workers.reduce((total, { atOnce }) => total + atOnce, 0);
  // Workers are upgraded after the control planes. Nothing else has an order.
  const overlaps = planes.length > 0 && all.some(({ purpose }) => purpose !== Purpose.UPGRADE);
  const limit = Math.max(...all.map((each) => each.limit));
  return Math.max(1, Math.min(limit, sum + Number(overlaps)));
}

/** The totals and warnings for each cluster in which the effects take machines down. */
export async function predictDisruptions(
  context: PreviewContext,
  effects: readonly Effect[],
): Promise<Effect[]> {
  const byCluster = Map.groupBy(
    effects.filter(({ disruption, machines = [] }) => disruption && machines.length > 0),
    ({ ref }) => ref.id,
  );
  const predicted = await Promise.all([...byCluster].map(async ([cluster, own]) => {
    const ref = refOf(Cluster, cluster);
    const used = warnOfUsedBudget(context.after, cluster, own);
    return [
      ...used === undefined ? [] : [{ text: used }],
      ...describeTotal(context.after, cluster, own),
      ...(await Promise.all([
        describeOtherSoftware(context, cluster, AbortSignal.timeout(LOOKUP_MS)),
        findPodBudgets(context, cluster),
      ]))
        .flat(),
    ].map((effect) => ({ ref, ...effect }));
  }));
  return predicted.flat();
}

type Words = Omit<Effect, "ref">;

function describeTotal(state: StateView, cluster: string, effects: readonly Effect[]): Words[] {
  const { budget, hasChecks } = readDisruptionPolicy(state, cluster);
  const length = countAtOnce(effects);
  if (new Set(effects.flatMap(({ machines = [] }) => machines)).size < 2) return [];
  const domain = budget.failureDomain && length > 1
    ? `, all with the same ${budget.failureDomain}`
    : "";
  return [{
    weight: Weight.NOTHING,
    text: `Takes down at most ${counted({ length })} of ${cluster} at once${domain}${
      hasChecks ? ", after its health checks" : ""
    }.`,
  }];
}

/** Warns of the PodDisruptionBudgets that block a drain of a cluster. */
export async function findPodBudgets(
  { kubernetes, before, after }: Readonly<Record<"before" | "after", StateView>> & {
    readonly kubernetes?: ListCalls | undefined;
  },
  cluster: string,
): Promise<Words[]> {
  const [only, second] = listResources(after, MachineSetNode, { [LABEL_CLUSTER]: cluster });
  const isSingleNode = only !== undefined && second === undefined;
  // A strict drain of the only node leaves the pods that a budget protects.
  if (
    isSingleNode && readDisruptionPolicy(after, cluster, only.metadata.id).drainMode !== "basic"
  ) return [];
  const target = await findKubernetesTarget(cluster, readerOf(before));
  const text = kubernetes && target &&
    await warnOfPodBudgets(kubernetes, target);
  return text ? [{ text }] : [];
}
