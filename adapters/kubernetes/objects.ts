// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Extracts the fields that the server uses from Kubernetes nodes and pods.
 *
 * The objects are untrusted input: a missing field or one of the wrong type reads as empty.
 *
 * @module
 */

/** A node. */
export interface KubernetesNode {
  readonly name: string;
  /** The machine's SMBIOS UUID, in lower case. */
  readonly machineUuid: string;
  readonly isReady: boolean;
  /** The kubelet's reason why the node is not ready. Empty if it is ready. */
  readonly reason: string;
  readonly isUnschedulable: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly addresses: readonly string[];
  /** Includes the `v` prefix. */
  readonly kubeletVersion: string;
}

/** A pod. */
export interface KubernetesPod {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly node: string;
  /** `Pending`, `Running`, `Succeeded`, `Failed` or `Unknown`. */
  readonly phase: string;
  /** The kinds of the pod's owners, for example `DaemonSet`. */
  readonly owners: readonly string[];
  /** The UID of the owner that controls the pod; empty if it has none. */
  readonly controller: string;
  readonly isReady: boolean;
  /** The scheduler has found no node for it. */
  readonly isUnschedulable: boolean;
  readonly createdMs: number;
  readonly images: readonly string[];
  /** A static pod, of which the API has only a mirror pod. */
  readonly isStatic: boolean;
  readonly isTerminating: boolean;
  /** When the grace period of a terminating pod ends; else 0. */
  readonly deletionMs: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly priority: number;
  /** The names of its PersistentVolumeClaims. */
  readonly claims: readonly string[];
}

/** The labels of the pods and Services with which the server tests nodes. */
export const PROBE_LABELS = { "app.kubernetes.io/name": "batuta-probe" } as const;

/** The port of every probe pod. */
export const PROBE_PORT = 8080;

/** Whether the server has created a pod to test a node. */
export function isProbePod(
  { namespace, labels }: Pick<KubernetesPod, "namespace" | "labels">,
): boolean {
  return namespace === "kube-system" &&
    Object.entries(PROBE_LABELS).every(([key, value]) => labels[key] === value);
}

/** Whether a drain evicts a pod: it is running, and is no static, DaemonSet or probe pod. */
export function isEvictedByDrain(pod: KubernetesPod): boolean {
  const isDone = pod.phase === "Succeeded" || pod.phase === "Failed";
  return !isDone && !pod.isStatic && !pod.owners.includes("DaemonSet") && !isProbePod(pod);
}

/** An object of unknown shape. */
export type Tree = Readonly<Record<string, unknown>>;

/** Parses JSON. Returns an empty object if the text is not a JSON object. */
export function parseTree(json: string): Tree {
  try {
    return asTree(JSON.parse(json));
  } catch {
    return {};
  }
}

/** The value as an object, or an empty one. */
export function asTree(value: unknown): Tree {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? value as Tree : {};
}

/** The value as a list of objects, or an empty one. */
export function asTrees(value: unknown): readonly Tree[] {
  return Array.isArray(value) ? value.map(asTree) : [];
}

/** The value as a string, or an empty string. */
export function asText(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** The value at a path of keys. */
export function valueAt(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((inner, key) => asTree(inner)[key], value);
}

/** The labels of any object. */
export function readLabels(object: Tree): Record<string, string> {
  const labels = Object.entries(asTree(valueAt(object, "metadata", "labels")));
  return Object.fromEntries(labels.map(([key, value]) => [key, asText(value)]));
}

/** Whether the `conditions` of a status have one of this type with this value. */
export function hasCondition(status: unknown, type: string, value = "True"): boolean {
  return asTrees(asTree(status).conditions).some((each) =>
    each.type === type && each.status === value
  );
}

/** Whether labels match a LabelSelector. An unknown operator matches nothing. */
export function matchesSelector(selector: Tree, labels: Readonly<Record<string, string>>): boolean {
  return Object.entries(asTree(selector.matchLabels)).every(([key, value]) =>
    labels[key] === value
  ) &&
    asTrees(selector.matchExpressions).every(({ key, operator, values }) => {
      const exists = Object.hasOwn(labels, asText(key));
      const isIn = exists && [values].flat().includes(labels[asText(key)]);
      return operator === (exists ? "Exists" : "DoesNotExist") ||
        operator === (isIn ? "In" : "NotIn");
    });
}

/** The terms of a PersistentVolume's node affinity, of which a node must match one. */
export function affinityTermsOf(volume: Tree | undefined): readonly Tree[] {
  return asTrees(valueAt(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms"));
}

/** Whether a node matches a node selector term. */
export function matchesNodeTerm(term: Tree, { name, labels }: KubernetesNode): boolean {
  return matchesSelector(term, labels) &&
    matchesSelector({ matchExpressions: term.matchFields }, { "metadata.name": name });
}

/** The conditions of a node that report a problem, such as `DiskPressure`. */
export function readPressure(node: Tree | undefined): string[] {
  return ["MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"]
    .filter((type) => hasCondition(node?.status, type));
}

/** Reads a node. */
export function readNode(object: Tree): KubernetesNode {
  const metadata = asTree(object.metadata);
  const status = asTree(object.status);
  const facts = asTree(status.nodeInfo);
  const ready = asTrees(status.conditions).find(({ type }) => type === "Ready") ?? {};
  const isReady = ready.status === "True";
  const words = [ready.reason, ready.message].map(asText).filter((text) => text !== "");
  return {
    name: asText(metadata.name),
    machineUuid: asText(facts.systemUUID).toLowerCase(),
    isReady,
    reason: isReady ? "" : words.join(": ") || "its kubelet has not reported yet",
    isUnschedulable: asTree(object.spec).unschedulable === true,
    labels: readLabels(object),
    addresses: asTrees(status.addresses).map(({ address }) => asText(address)),
    kubeletVersion: asText(facts.kubeletVersion),
  };
}

/**
 * Whether a node's kubelet finds no network plugin. Only the message of the Ready condition says
 * so: its reason is `KubeletNotReady` for every cause, and `NetworkUnavailable` is set by others.
 */
export function lacksCni({ reason }: Pick<KubernetesNode, "reason">): boolean {
  return reason.includes("NetworkPluginNotReady");
}

/** Reads a pod. */
export function readPod(object: Tree): KubernetesPod {
  const metadata = asTree(object.metadata);
  const { priority, volumes, containers, schedulingGates } = asTree(object.spec);
  return {
    namespace: asText(metadata.namespace),
    name: asText(metadata.name),
    uid: asText(metadata.uid),
    node: asText(asTree(object.spec).nodeName),
    phase: asText(asTree(object.status).phase),
    owners: asTrees(metadata.ownerReferences).map(({ kind }) => asText(kind)),
    controller: asText(asTrees(metadata.ownerReferences).find(({ controller }) => controller)?.uid),
    isReady: hasCondition(object.status, "Ready"),
    isUnschedulable: hasCondition(object.status, "PodScheduled", "False") &&
      asTrees(schedulingGates).length === 0,
    createdMs: Date.parse(asText(metadata.creationTimestamp)) || 0,
    images: asTrees(containers).map(({ image }) => asText(image)),
    isStatic: "kubernetes.io/config.mirror" in asTree(metadata.annotations),
    isTerminating: asText(metadata.deletionTimestamp) !== "",
    deletionMs: Date.parse(asText(metadata.deletionTimestamp)) || 0,
    labels: readLabels(object),
    priority: typeof priority === "number" ? priority : 0,
    claims: asTrees(volumes).flatMap(({ name, ephemeral, persistentVolumeClaim }) =>
      ephemeral === undefined
        ? asText(asTree(persistentVolumeClaim).claimName) || []
        : `${asText(metadata.name)}-${asText(name)}`
    ),
  };
}
