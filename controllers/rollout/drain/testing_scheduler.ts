// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts of kube-scheduler that simulated clusters use. It shares no code with the server. @module */

import { asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";

/** The default weights of the score plugins. */
const WEIGHTS = { softTaint: 3, antiAffinity: 2 };

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";

/** A Node as the scheduler sees it. */
export interface Candidate {
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Tree[];
  /** It is ready and not cordoned, has room for the pod, and can mount its volumes. */
  readonly isOpen: boolean;
  /** It has a pod of the same workload. As in Kubernetes, a terminating pod counts. */
  readonly hasTwin: boolean;
}

/** Whether a node's labels and taints admit a pod. No simulated pod has a toleration. */
export function admits(
  { labels, taints }: Pick<Candidate, "labels" | "taints">,
  spec: Tree,
): boolean {
  return taints.every(({ effect }) => effect === "PreferNoSchedule") &&
    Object.entries(asTree(spec.nodeSelector)).every(([key, value]) => labels[key] === value);
}

/** The nodes with the best score. The affinities of a pod select its own workload, by host name. */
export function listBestNodes<T extends Candidate>(spec: Tree, nodes: readonly T[]): T[] {
  const { podAffinity, podAntiAffinity } = asTree(spec.affinity);
  const needsTwin = podAffinity !== undefined && nodes.some(({ hasTwin }) => hasTwin);
  const refusesTwin = valueAt(podAntiAffinity, REQUIRED) !== undefined;
  const fitting = nodes.filter((node) =>
    node.isOpen && admits(node, spec) && (node.hasTwin ? !refusesTwin : !needsTwin)
  );
  const costOf = ({ taints, hasTwin }: T): number =>
    WEIGHTS.softTaint * taints.length + (podAntiAffinity && hasTwin ? WEIGHTS.antiAffinity : 0);
  const lowest = Math.min(...fitting.map(costOf));
  return fitting.filter((node) => costOf(node) === lowest);
}
