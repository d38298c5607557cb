// SPDX-License-Identifier: AGPL-3.0-or-later

/** Extracts the scheduling constraints of pods, and the capacity of nodes. @module */

import {
  asText,
  asTree,
  asTrees,
  isProbePod,
  type KubernetesNode,
  type KubernetesPod,
  matchesSelector,
  readNode,
  readPod,
  type Tree,
  valueAt,
} from "./objects.ts";

/** Amounts by resource name, in thousandths of the resource's unit. */
export type Amounts = Readonly<Record<string, number>>;

/** A node's taint. */
export type Taint = Readonly<Record<"key" | "value" | "effect", string>>;

/** A node, as the scheduler sees it. */
export interface PlacementNode extends KubernetesNode {
  /** Without the taints that follow from a cordon, a rollout or a condition, which pass. */
  readonly taints: readonly Taint[];
  readonly capacity: Amounts;
  /** Empty if the node has reported none. */
  readonly allocatable: Amounts;
}

/** A node label of which a workload requires several values. */
export interface Topology {
  readonly key: string;
  /** One for each replica with an anti-affinity; the `minDomains` of a spread constraint. */
  readonly values: "onePerReplica" | number;
}

/** A pod, as the scheduler sees it. */
export interface PlacementPod extends KubernetesPod {
  /** `KIND NAMESPACE/NAME` of the Deployment or other controller, or else of the pod. */
  readonly workload: string;
  /** `NAMESPACE/NAME/REVISION` of its controller, or else of the pod. Its replicas have the same. */
  readonly revision: string;
  /** A node must match one node selector term of each list. */
  readonly selectors: readonly (readonly Tree[])[];
  /** Its claims without the generic ephemeral volumes, which a replacement gets anew. */
  readonly lastingClaims: readonly string[];
  /** The same as `selectors`, for the node affinity of the PersistentVolumes of those claims. */
  readonly volumes: readonly (readonly Tree[])[];
  readonly tolerations: readonly Tree[];
  /** Includes one of the resource `pods`. */
  readonly requests: Amounts;
  readonly hostPorts: readonly Readonly<Record<"address" | "port", string>>[];
  /** The label selectors of the pods of its namespace with which it shares no node. */
  readonly avoids: readonly Tree[];
  /** The topology keys other than the host name whose values its replicas require. */
  readonly topologies: readonly Topology[];
  /** It has a constraint that is not evaluated, such as pod affinity or another scheduler. */
  readonly hasUnknownConstraints: boolean;
}

/** The nodes of a cluster, and the pods that occupy or await one. */
export interface Placement {
  readonly nodes: readonly PlacementNode[];
  readonly pods: readonly PlacementPod[];
  /** The Deployments whose update starts no additional pod, if they have been read. */
  readonly withoutSurge?: ReadonlySet<string>;
  /** The next pod of each workload that has none now, if they have been read. */
  readonly templates?: readonly PlacementPod[];
}

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";
const PASSING_TAINT =
  /^node\.(?:kubernetes\.io\/(?:not-ready|unreachable|unschedulable|network-unavailable|\w+-pressure)|cloudprovider\.kubernetes\.io\/\w+|cilium\.io\/agent-not-ready)$/;

/** The taint of a node that waits for its drain in a rollout. */
export const ROLLOUT_TAINT = {
  key: "batuta.altlinux.org/awaiting-drain",
  effect: "PreferNoSchedule",
} as const;

/** The server sets and removes this taint itself, so it is no change of a node. */
export function isRolloutTaint({ key, effect }: Tree): boolean {
  return key === ROLLOUT_TAINT.key && effect === ROLLOUT_TAINT.effect;
}

/** Whether a pod's requests count for longer than a moment. */
export function occupiesNode(pod: KubernetesPod): boolean {
  return pod.phase !== "Succeeded" && pod.phase !== "Failed" && !pod.isTerminating &&
    !isProbePod(pod);
}

/** Reads a node. */
export function readPlacementNode(object: Tree): PlacementNode {
  return {
    ...readNode(object),
    taints: asTrees(valueAt(object, "spec", "taints")).filter((taint) => !isRolloutTaint(taint))
      .map((each) => ({
        key: asText(each.key),
        value: asText(each.value),
        effect: asText(each.effect),
      }))
      .filter(({ key }) => !PASSING_TAINT.test(key)),
    capacity: readAmounts(valueAt(object, "status", "capacity")),
    allocatable: readAmounts(valueAt(object, "status", "allocatable")),
  };
}

/** Reads a pod, without its volumes. */
export function readPlacementPod(object: Tree): PlacementPod {
  const pod = readPod(object);
  const spec = asTree(object.spec);
  const owner = asTrees(valueAt(object, "metadata", "ownerReferences"))
    .find(({ controller }) => controller === true);
  const { nodeAffinity, podAffinity, podAntiAffinity } = asTree(spec.affinity);
  const terms = asTrees(valueAt(nodeAffinity, REQUIRED, "nodeSelectorTerms"));
  const { known = [], unknown = [] } = Object.groupBy(
    asTrees(valueAt(podAntiAffinity, REQUIRED)),
    ({ topologyKey, labelSelector, namespaces, namespaceSelector }) =>
      topologyKey === "kubernetes.io/hostname" && labelSelector && !namespaces && !namespaceSelector
        ? "known"
        : "unknown",
  );
  return {
    ...pod,
    workload: owner === undefined || pod.isStatic
      ? `Pod ${pod.namespace}/${pod.name}`
      : workloadOf(owner, pod.namespace, pod.labels),
    revision: [pod.namespace, owner?.name ?? pod.name, pod.labels["controller-revision-hash"]]
      .join("/"),
    selectors: [[{ matchLabels: spec.nodeSelector }], ...terms.length > 0 ? [terms] : []],
    lastingClaims: asTrees(spec.volumes).flatMap((volume) =>
      asText(valueAt(volume, "persistentVolumeClaim", "claimName")) || []
    ),
    volumes: [],
    tolerations: asTrees(spec.tolerations),
    requests: { ...requestsOf(spec), pods: 1_000 },
    hostPorts: asTrees(spec.containers).flatMap(({ ports }) => asTrees(ports))
      .filter(({ hostPort }) => hostPort)
      .map(({ hostIP, hostPort, protocol }) => ({
        address: asText(hostIP).replace(/^0\.0\.0\.0$/, ""),
        port: `${hostPort}/${protocol ?? "TCP"}`,
      })),
    avoids: known.map(({ labelSelector }) => asTree(labelSelector)),
    topologies: readTopologies(spec, unknown, pod.labels),
    hasUnknownConstraints: unknown.length > 0 ||
      asTrees(valueAt(podAffinity, REQUIRED)).length > 0 ||
      asTrees(spec.resourceClaims).length > 0 ||
      asTrees(spec.topologySpreadConstraints)
        .some(({ whenUnsatisfiable }) => whenUnsatisfiable === "DoNotSchedule") ||
      (spec.schedulerName ?? "default-scheduler") !== "default-scheduler",
  };
}

function readTopologies(
  spec: Tree,
  antiAffinities: readonly Tree[],
  labels: KubernetesPod["labels"],
): Topology[] {
  const apart = antiAffinities.filter(({ labelSelector, namespaces, namespaceSelector }) =>
    labelSelector && !namespaces && !namespaceSelector &&
    matchesSelector(asTree(labelSelector), labels)
  );
  const spread = asTrees(spec.topologySpreadConstraints)
    .filter(({ whenUnsatisfiable }) => whenUnsatisfiable === "DoNotSchedule");
  return [
    ...apart.map(({ topologyKey }): Topology => ({
      key: asText(topologyKey),
      values: "onePerReplica",
    })),
    ...spread.map(({ topologyKey, minDomains }) => ({
      key: asText(topologyKey),
      values: Number(minDomains) || 1,
    })),
  ].filter(({ key }) => key !== "kubernetes.io/hostname");
}

/** Reads the pod that a Deployment, a StatefulSet or a CronJob would create. */
export function readPodTemplate(kind: string, { metadata, spec }: Tree): PlacementPod {
  const { namespace, name } = asTree(metadata);
  const template = asTree(valueAt(valueAt(spec, "jobTemplate", "spec") ?? spec, "template"));
  return readPlacementPod({
    metadata: {
      namespace,
      labels: valueAt(template, "metadata", "labels"),
      ownerReferences: [{ kind, name, controller: true }],
    },
    spec: template.spec,
  });
}

/** A Deployment names each ReplicaSet after itself and the hash of the pod template. */
export function workloadOf(
  owner: Tree,
  namespace: string,
  labels: KubernetesPod["labels"],
): string {
  const [id, suffix] = [`${namespace}/${asText(owner.name)}`, `-${labels["pod-template-hash"]}`];
  return owner.kind === "ReplicaSet" && id.endsWith(suffix)
    ? `Deployment ${id.slice(0, -suffix.length)}`
    : `${asText(owner.kind)} ${id}`;
}

/** Init containers run one after another, beside the sidecars that have started before them. */
function requestsOf(spec: Tree): Amounts {
  const own = (each: Tree): Amounts => readAmounts(valueAt(each, "resources", "requests"));
  let sidecars: Amounts = {};
  let peak: Amounts = {};
  for (const container of asTrees(spec.initContainers)) {
    const running = sumOf([sidecars, own(container)]);
    if (container.restartPolicy === "Always") sidecars = running;
    peak = combine([peak, running], Math.max);
  }
  const steady = sumOf([sidecars, ...asTrees(spec.containers).map(own)]);
  const requests = { ...combine([peak, steady], Math.max), ...own(spec) };
  return sumOf([requests, readAmounts(spec.overhead)]);
}

/** The sum of each resource. */
export function sumOf(amounts: readonly Amounts[]): Amounts {
  return combine(amounts, (left, right) => left + right);
}

function combine(
  amounts: readonly Amounts[],
  merge: (left: number, right: number) => number,
): Amounts {
  const result = new Map<string, number>();
  for (const each of amounts) {
    for (const name in each) result.set(name, merge(result.get(name) ?? 0, each[name] ?? 0));
  }
  return Object.fromEntries(result);
}

/** Reads a map of quantities, and leaves out invalid ones. */
export function readAmounts(quantities: unknown): Amounts {
  return Object.fromEntries(
    Object.entries(asTree(quantities)).flatMap(([name, quantity]) => {
      const amount = amountOf(quantity);
      return amount === undefined ? [] : [[name, amount]];
    }),
  );
}

/** A quantity such as `500m`, `2Gi` or `1e3`, in thousandths. */
export function amountOf(quantity: unknown): number | undefined {
  const [, digits, decimal, binary] =
    /^\+?((?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?)(?:([numkMGTPE])|([KMGTPE])i)?$/
      .exec(String(quantity)) ?? [];
  if (digits === undefined) return undefined;
  const factor = binary === undefined
    ? 1000 ** ("num kMGTPE".indexOf(decimal ?? " ") - 3)
    : 1024 ** " KMGTPE".indexOf(binary);
  return Math.round(Number(digits) * factor * 1_000);
}
