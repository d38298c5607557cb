// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports what would block the drain of a node, or go down in it. @module */

import { noneIfNotFound, withFallback } from "../../../adapters/kubernetes/collections.ts";
import { isEvictedByDrain, matchesNodeTerm } from "../../../adapters/kubernetes/objects.ts";
import { type LiveCluster } from "../live_cluster.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import {
  attemptCheck,
  type CheckLine,
  lineOfReason,
  linesOf,
  notChecked,
  onEachNode,
  orPassed,
} from "../report.ts";
import { predictRefusal } from "../../../controllers/rollout/drain/pod_budgets.ts";
import {
  type ClusterPods,
  isStorage,
  readClusterPods,
} from "../../../controllers/rollout/drain/replicas.ts";
import { strandedByDrain } from "../../../adapters/kubernetes/room.ts";
import type { PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { evaluateObjects } from "../../../controllers/safety/evidence/object_checks.ts";
import { detectPresets } from "../../../controllers/safety/presets/detection.ts";
import { HEALTH_CHECK_PRESETS } from "../../../resources/cluster/health_check_presets.ts";
import {
  describeBlockingBudgets,
  nameOf,
  needsEveryPod,
} from "../../../server/view/preview/pod_budgets.ts";

/** Each node is checked, so none may search all pods. */
interface IndexedCluster extends ClusterPods {
  readonly byNode: ReadonlyMap<string, readonly PlacementPod[]>;
  readonly byWorkload: ReadonlyMap<string, readonly PlacementPod[]>;
}

/** The workloads of the cluster itself, such as CoreDNS, are named first. */
const MAX_NAMED = 10;

function workloadsOf(pods: readonly PlacementPod[]): string[] {
  return [...new Set(pods.map(({ workload }) => workload))];
}

function whyNoRoom(
  cluster: ClusterPods,
  node: string,
  leaving: readonly PlacementPod[],
): string | undefined {
  const others = cluster.nodes.filter(({ name }) => name !== node);
  const stranded = strandedByDrain(cluster, node).filter((pod) => leaving.includes(pod));
  const pinned = stranded.filter(({ volumes }) =>
    volumes.some((terms) => !others.some((each) => terms.some((one) => matchesNodeTerm(one, each))))
  );
  if (pinned.length > 0) {
    return `local volumes bind ${listedNames(workloadsOf(pinned))} to the node`;
  }
  return stranded.length > 0
    ? `no other node has the capacity for ${listedNames(workloadsOf(stranded))}`
    : undefined;
}

/** The budgets that block a drain for longer are reported for the whole cluster. */
function whyProtected({ budgets }: ClusterPods, pods: readonly PlacementPod[]): string | undefined {
  const names = pods.flatMap((pod) => {
    const refusal = predictRefusal(budgets, pod);
    return refusal?.cause === "exhausted" ? refusal.budgets : [];
  }).filter((budget) => !needsEveryPod(budget)).map(nameOf);
  return names.length > 0
    ? `PodDisruptionBudget ${listedNames([...new Set(names)], MAX_NAMED)} allows no eviction`
    : undefined;
}

function checkDrain(cluster: IndexedCluster, node: string): CheckLine[] {
  // The pods of a storage operator belong to their node, and its preset judges them.
  const leaving = (cluster.byNode.get(node) ?? []).filter((pod) =>
    isEvictedByDrain(pod) && !isStorage(pod)
  );
  const serving = leaving.filter(({ owners }) => !owners.includes("Job"));
  const isReadyElsewhere = (workload: string) =>
    cluster.byWorkload.get(workload)?.some((pod) => pod.isReady && pod.node !== node);
  const down = workloadsOf(
    serving.filter(({ isReady, workload }) => isReady && !isReadyElsewhere(workload))
      .sort((a, b) =>
        Number(b.namespace === "kube-system") - Number(a.namespace === "kube-system")
      ),
  );
  return [
    ...linesOf("warning", "DrainBlockedByPDB", whyProtected(cluster, leaving)),
    ...linesOf("warning", "WorkloadWithoutRoom", whyNoRoom(cluster, node, serving)),
    ...down.length === 0 ? [] : linesOf(
      "warning",
      "WorkloadGoesDown",
      `a drain evicts every ready pod of ${listedNames(down, MAX_NAMED)}`,
    ),
  ];
}

async function checkPods({ list }: LiveCluster): Promise<readonly CheckLine[]> {
  const cluster = await readClusterPods(list);
  if (cluster.nodes.length === 1) {
    return linesOf(
      "warning",
      "WorkloadGoesDown",
      "the cluster has one node, so every workload stops while it reboots",
    );
  }
  const blocking = await describeBlockingBudgets(withFallback(list, noneIfNotFound));
  const indexed = {
    ...cluster,
    byNode: Map.groupBy(cluster.pods, ({ node }) => node),
    byWorkload: Map.groupBy(cluster.pods, ({ workload }) => workload),
  };
  return orPassed([
    ...blocking.flatMap((text) => linesOf("warning", "DrainBlockedByPDB", text)),
    ...onEachNode(cluster.nodes, ({ name }) => checkDrain(indexed, name)),
  ], "no PodDisruptionBudget blocks a drain, and every workload keeps a ready pod");
}

async function checkStorage({ list }: LiveCluster, nowMs: number): Promise<CheckLine[]> {
  const { presets, unchecked } = await detectPresets(list);
  const [cause] = Object.values(unchecked);
  const lines = cause ? [notChecked(Object.keys(unchecked).join(", "), cause)] : [];
  for (const check of HEALTH_CHECK_PRESETS.filter(({ name }) => presets.includes(name))) {
    lines.push(
      ...await attemptCheck(check.name, async () => {
        const failure = await evaluateObjects({ ...check, preset: check.name }, {
          list,
          nowMs,
          sinceMs: 0,
        });
        return orPassed(
          failure === undefined
            ? []
            : [lineOfReason("serious", CheckReason.StorageDegraded(`${check.name}: ${failure}`))],
          `${check.name} has all its configured replicas`,
        );
      }),
    );
  }
  return lines;
}

export async function reportDrains(cluster: LiveCluster, nowMs: number): Promise<CheckLine[]> {
  return [
    ...await attemptCheck("pods and PodDisruptionBudgets", () => checkPods(cluster)),
    ...await checkStorage(cluster, nowMs),
  ];
}
