// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts of kube-scheduler that the applications use. It shares no code with the server. @module */

import { asTree, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { Node } from "../world/nodes.ts";
import type { Pod } from "./pod.ts";

/** The default weights of the score plugins. */
const WEIGHTS = { softTaint: 300, antiAffinity: 200, pod: 1 };

/** A Node with its labels and taints. */
export interface Candidate {
  readonly node: Node;
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Tree[];
}

/** Whether a node's labels and taints admit the pod. No application has a toleration. */
export function admits({ labels, taints }: Candidate, spec: Tree): boolean {
  return taints.every(({ effect }) => effect === "PreferNoSchedule") &&
    Object.entries(asTree(spec.nodeSelector)).every(([key, value]) => labels[key] === value);
}

/** The best node for a pod. As in Kubernetes, terminating pods count for its affinity. */
export function chooseNode(
  pod: Pod,
  candidates: readonly Candidate[],
  pods: readonly Pod[],
): Node | undefined {
  const twins = pods.filter(({ app, machine }) => app === pod.app && machine !== undefined);
  const countOn = ({ node }: Candidate, among: readonly Pod[]): number =>
    among.filter(({ machine }) => machine === node.machine).length;
  const { podAffinity, podAntiAffinity } = asTree(pod.spec.affinity);
  const needsTwin = podAffinity !== undefined && twins.length > 0;
  const cost = (each: Candidate): number =>
    WEIGHTS.softTaint * each.taints.length + WEIGHTS.pod * countOn(each, pods) +
    (podAntiAffinity && countOn(each, twins) > 0 ? WEIGHTS.antiAffinity : 0);
  return candidates
    .filter(({ node }) => !node.isCordoned && node.components.isNodeReady)
    .filter((each) => admits(each, pod.spec) && (!needsTwin || countOn(each, twins) > 0))
    .sort((left, right) => cost(left) - cost(right))[0]?.node;
}
