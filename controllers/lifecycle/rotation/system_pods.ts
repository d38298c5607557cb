// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sorts a cluster's pods into those that a CA rotation restarts, and those that it only names. @module */

import { create } from "@bufbuild/protobuf";
import {
  asText,
  asTrees,
  type KubernetesPod,
  readPod,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { type PodRestart, PodRestartSchema } from "../../../proto/gen/batuta/rotation_pb.ts";

/** A pod of kube-proxy, the CNI, the cluster's DNS or this server. */
export interface SystemPod extends KubernetesPod {
  readonly workload: string;
  readonly isDaemon: boolean;
}

/** The workload whose restart can lose the Service `kubernetes`. */
export const KUBE_PROXY = "kube-proxy";

/** In the order of their restarts: the others may reach the API through kube-proxy. */
const WORKLOADS = [
  KUBE_PROXY,
  "kube-flannel",
  "batuta-service-exposer",
  "antrea-controller",
  "calico-kube-controllers",
  "calico-typha",
  "cilium-operator",
  "coredns",
];
const CRITICAL_PRIORITY = 2_000_000_000;

function volumesOf(object: Tree): readonly Tree[] {
  return asTrees(valueAt(object, "spec", "volumes"));
}

/** The agent of any CNI is recognized by the host folder into which it installs itself. */
export function readSystemPods(objects: readonly Tree[]): SystemPod[] {
  return objects.flatMap((object) => {
    const pod = readPod(object);
    const isDaemon = pod.owners.includes("DaemonSet");
    if (!isDaemon && !pod.owners.includes("ReplicaSet")) return [];
    if (pod.phase === "Failed" || pod.phase === "Succeeded") return [];
    const isCni = isDaemon && volumesOf(object)
      .some((volume) => /^\/(?:etc|opt)\/cni\b/.test(asText(valueAt(volume, "hostPath", "path"))));
    const isSystem = pod.namespace === "kube-system" || pod.priority >= CRITICAL_PRIORITY;
    const workload = isSystem && WORKLOADS.find((name) => pod.name.startsWith(`${name}-`)) ||
      isCni && pod.name.replace(/-[^-]*$/, "");
    return workload ? { ...pod, workload, isDaemon } : [];
  });
}

/** The pods that do the job of a pod, except those that terminate. */
export function replicasOf(
  pods: readonly SystemPod[],
  { namespace, workload, isDaemon, node }: Pick<
    SystemPod,
    "namespace" | "workload" | "isDaemon" | "node"
  >,
): SystemPod[] {
  return pods.filter((pod) =>
    pod.workload === workload && pod.namespace === namespace && !pod.isTerminating &&
    (!isDaemon || pod.node === node)
  );
}

/**
 * The restarts of these pods. Deployments go last, because a kube-proxy with the old CA never learns
 * the addresses of their new pods.
 *
 * @param machines The machine of each node, in the order of the restarts.
 */
export function listRestarts(
  pods: readonly SystemPod[],
  machines: ReadonlyMap<string, string>,
): PodRestart[] {
  const rankOf = ({ workload }: SystemPod) => Math.abs(WORKLOADS.indexOf(workload));
  const { daemons = [], others = [] } = Object.groupBy(
    pods.toSorted((a, b) => rankOf(a) - rankOf(b)),
    ({ isDaemon }) => isDaemon ? "daemons" : "others",
  );
  const byNode = Map.groupBy(daemons, ({ node }) => node);
  const groups = [
    ...machines.keys().map((node) => byNode.get(node) ?? []),
    ...others.map((pod) => [pod]),
  ];
  return groups.flatMap((group) => {
    const { node = "", isDaemon = false } = group[0] ?? {};
    const machine = machines.get(node);
    return machine === undefined ? [] : create(PodRestartSchema, {
      machine,
      node,
      isDaemon,
      pods: group.map((pod) => ({
        ...pod,
        ready: replicasOf(isDaemon ? group : others, pod).filter(({ isReady }) => isReady).length,
      })),
    });
  });
}

/** A pod that may trust only the old CA. */
export interface OldPod {
  readonly name: string;
  /** It has a service account of its own, so it probably calls the API. */
  readonly isClient: boolean;
}

/** The other pods with a container that has run since before a time. Likely API clients come first. */
export function listOldPods(objects: readonly Tree[], beforeMs: number): OldPod[] {
  const restarted = new Set(readSystemPods(objects).map(({ uid }) => uid));
  return objects.flatMap((object) => {
    const { namespace, name, uid, isStatic, isTerminating } = readPod(object);
    const isOld = asTrees(valueAt(object, "status", "containerStatuses"))
      .some(({ state }) => Date.parse(asText(valueAt(state, "running", "startedAt"))) < beforeMs);
    const hasNoToken = valueAt(object, "spec", "automountServiceAccountToken") === false &&
      !volumesOf(object).some(({ projected }) => projected);
    if (!isOld || isStatic || isTerminating || hasNoToken || restarted.has(uid)) return [];
    const account = valueAt(object, "spec", "serviceAccountName") ?? "default";
    return { name: `${namespace}/${name}`, isClient: account !== "default" };
  }).sort(byLikelyClient);
}

/** Puts likely API clients first. */
export function byLikelyClient(left: OldPod, right: OldPod): number {
  return Number(right.isClient) - Number(left.isClient);
}
