// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads how a node and its pods fare, for the outcome checks of the health gate. @module */

import { asText, asTree, asTrees, readPressure, type Tree, valueAt } from "./objects.ts";
import {
  type Placement,
  type PlacementNode,
  type PlacementPod,
  readPlacementNode,
  readPlacementPod,
} from "./placement_objects.ts";

/** A pod that is on a node, or a DaemonSet's pod that waits to be scheduled there. */
export interface NodePod {
  /** `NAMESPACE/NAME`. */
  readonly name: string;
  readonly uid: string;
  /** The controller, as `NAMESPACE/NAME`; empty without one. */
  readonly owner: string;
  /** `NAMESPACE/NAME/REVISION`; empty for other pods. */
  readonly daemonSet: string;
  /** The same for any other pod that runs until it is deleted, unless it is static. */
  readonly application: string;
  /** The API path of a controller that counts its ready pods; empty for other pods. */
  readonly ownerPath: string;
  /** The keys of the node labels on which its placement may depend. */
  readonly selectedLabels: readonly string[];
  readonly phase: string;
  readonly isReady: boolean;
  readonly createdMs: number;
  /** When its readiness last changed, or else when it was created. */
  readonly unreadySinceMs: number;
  /** How long its startup and readiness probes may take to find a running container ready, in ms. */
  readonly probeMs: number;
  /** When a container last exited other than in a reboot; minus infinity if none has. */
  readonly crashedMs: number;
  /** Why the pod or one of its containers does not run, such as `OutOfcpu` or `CrashLoopBackOff`. */
  readonly reason: string;
  /** The first container that has crashed or cannot start, with the cause; absent if there is none. */
  readonly failingContainer?: string | undefined;
  /** The reason is that of the whole pod, and not the exit of a container. */
  readonly isEndedByKubelet: boolean;
  /** The kubelet rejected it for lack of a resource, of which the node has more by now. */
  readonly hasCapacityGrown: boolean;
  readonly restarts: number;
  /** A container keeps exiting, and will have outlived its last run at this time of the machine. */
  readonly unstableUntilMs: number;
}

/** The state of a node and its pods. */
export interface NodeWorkloads {
  readonly node: PlacementNode;
  /** The whole cluster, if the health gate has needed it. A string is a call's error. */
  readonly placement?: Placement | string | undefined;
  /** The conditions that report a problem, such as `DiskPressure`. */
  readonly pressure: readonly string[];
  /** `label KEY=VALUE` and `taint KEY=VALUE:EFFECT`. */
  readonly settings: readonly string[];
  readonly allocatable: Tree;
  readonly osImage: string;
  /** Terminating pods are left out. */
  readonly pods: readonly NodePod[];
  /** The requested DaemonSets that are unready on most nodes, and applications on all. */
  readonly downElsewhere: readonly string[];
  /** The requested applications that have ready pods only on other nodes. */
  readonly readyElsewhere: readonly string[];
  /** For an application that is unready here and has one ready pod elsewhere: when that became ready. */
  readonly soleReadyMs: ReadonlyMap<string, number>;
  /** The applications whose only ready replica of several is here. Read only for a baseline. */
  readonly leaders: readonly string[];
}

/** Reads the object at an API path; `undefined` if there is none. */
export type FindObject = (path: string) => Promise<Tree | undefined>;

/** The kubelet forgets the crashes of a container that has run for this long. */
const STABLE_RUN_MS = 10 * 60_000;

/** Bounds the calls for a node on which everything is down. */
const MAX_OWNER_READS = 10;

/** The labels by which the node affinity of a volume usually selects. */
const TOPOLOGY_LABEL = /topology|hostname|zone|nodename/;

/**
 * Reads the pods of a node. Each of `daemonSets` and `applications` costs further calls only while
 * it has no ready pod there. Without `applications`, as for a baseline, each owner is read once.
 */
export async function readNodeWorkloads(
  find: FindObject,
  node: Tree,
  daemonSets: readonly string[],
  applications?: readonly string[],
): Promise<NodeWorkloads> {
  const name = asText(valueAt(node, "metadata", "name"));
  const allocatable = asTree(valueAt(node, "status", "allocatable"));
  const placed = readPlacementNode(node);
  const topology = Object.keys(placed.labels).filter((key) => TOPOLOGY_LABEL.test(key));
  // Resource version 0 reads the API server's watch cache, which has an index by node, and not etcd.
  const list = async (path: string, on: string): Promise<NodePod[]> => {
    const selector = encodeURIComponent(`spec.nodeName=${on}`);
    return asTrees((await find(`${path}resourceVersion=0&fieldSelector=${selector}`))?.items)
      .filter((pod) => nodeOf(pod) === name && !valueAt(pod, "metadata", "deletionTimestamp"))
      .map((pod) => readNodePod(pod, allocatable, topology));
  };
  const pods = await list("/api/v1/pods?", name);
  const podsOf = (id: string): NodePod[] => pods.filter(({ daemonSet }) => daemonSet === id);
  if (daemonSets.some((id) => podsOf(id).length === 0)) {
    pods.push(...await list("/api/v1/pods?labelSelector=controller-revision-hash&", ""));
  }
  const downElsewhere: string[] = [];
  for (const id of new Set(daemonSets)) {
    if (podsOf(id).every(({ isReady }) => isReady)) continue;
    const [namespace, owner] = id.split("/").map(encodeURIComponent);
    const found = await find(`/apis/apps/v1/namespaces/${namespace}/daemonsets/${owner}`);
    const { desiredNumberScheduled = 0, numberReady = 0 } = asTree(found?.status);
    if (2 * Number(numberReady) < Number(desiredNumberScheduled) - 1) downElsewhere.push(id);
  }
  const { down, ready, soleReadyMs } = await readOtherReplicas(find, pods, applications ?? []);
  return {
    node: placed,
    pressure: readPressure(node),
    settings: [
      ...Object.entries(asTree(valueAt(node, "metadata", "labels"))).map(([key, value]) =>
        `label ${key}=${value}`
      ),
      ...asTrees(valueAt(node, "spec", "taints")).map(({ key, value, effect }) =>
        `taint ${key}=${asText(value)}:${effect}`
      ),
    ],
    allocatable,
    osImage: asText(valueAt(node, "status", "nodeInfo", "osImage")),
    pods,
    downElsewhere: [...downElsewhere, ...down],
    readyElsewhere: ready,
    soleReadyMs,
    leaders: applications === undefined ? await listLeaders(find, pods) : [],
  };
}

async function listLeaders(find: FindObject, pods: readonly NodePod[]): Promise<string[]> {
  const leaders: string[] = [];
  for (const [id, [pod, another]] of Map.groupBy(pods, ({ application }) => application)) {
    if (!pod?.isReady || !pod.ownerPath || another) continue;
    const { replicas, readyReplicas } = asTree((await find(pod.ownerPath))?.status);
    if (Number(readyReplicas) === 1 && Number(replicas) > 1) leaders.push(id);
  }
  return leaders;
}

async function readOtherReplicas(
  find: FindObject,
  pods: readonly NodePod[],
  applications: readonly string[],
) {
  const unready = [...Map.groupBy(pods, ({ application }) => application)]
    .filter(([id, own]) => applications.includes(id) && !own.some(({ isReady }) => isReady));
  const down: string[] = [];
  const soleReadyMs = new Map<string, number>();
  const ready: string[] = [];
  for (const [id, own] of unready.slice(0, MAX_OWNER_READS)) {
    const path = own[0]?.ownerPath;
    const owner = asTree(path && await find(path));
    const { replicas = 0, readyReplicas = 0 } = asTree(owner.status);
    // The other unready replicas may be on changed nodes too.
    if (Number(readyReplicas) === 0 && Number(replicas) > own.length) down.push(id);
    if (Number(readyReplicas) > 0) ready.push(id);
    if (Number(readyReplicas) !== 1) continue;
    const [sole, another] = (await listReplicas(find, id, owner)).filter(({ isReady }) => isReady);
    if (sole && !another) soleReadyMs.set(id, sole.unreadySinceMs);
  }
  return { down, ready, soleReadyMs };
}

async function listReplicas(find: FindObject, id: string, { spec }: Tree): Promise<NodePod[]> {
  const [namespace] = id.split("/").map(encodeURIComponent);
  const labels = Object.entries(asTree(valueAt(spec, "selector", "matchLabels")));
  const selector = encodeURIComponent(labels.map((label) => label.join("=")).join());
  const path = `/api/v1/namespaces/${namespace}/pods?resourceVersion=0&labelSelector=${selector}`;
  return asTrees((await find(path))?.items)
    .filter((pod) => !valueAt(pod, "metadata", "deletionTimestamp"))
    .map((pod) => readNodePod(pod, {}, [])).filter(({ application }) => application === id);
}

/** Until a DaemonSet's pod is scheduled, only its affinity names its node. */
function nodeOf({ spec }: Tree): string {
  const required = valueAt(
    spec,
    "affinity",
    "nodeAffinity",
    "requiredDuringSchedulingIgnoredDuringExecution",
  );
  const [term] = asTrees(valueAt(required, "nodeSelectorTerms"));
  return asText(valueAt(spec, "nodeName")) || String(asTrees(term?.matchFields)[0]?.values ?? "");
}

function readNodePod(pod: Tree, allocatable: Tree, topology: readonly string[]): NodePod {
  const { namespace, name, uid, ownerReferences } = asTree(pod.metadata);
  const status = asTree(pod.status);
  const controller = asTrees(ownerReferences).find((each) => each.controller === true);
  const owner = controller === undefined ? "" : `${namespace}/${controller.name}`;
  const placed = readPlacementPod(pod);
  const kind = asText(controller?.kind);
  const isApplication = !["DaemonSet", "Node", "Job"].includes(kind) && !placed.isStatic &&
    (valueAt(pod, "spec", "restartPolicy") ?? "Always") === "Always";
  const condition = (type: string) => asTrees(status.conditions).find((each) => each.type === type);
  const containers = [status.initContainerStatuses, status.containerStatuses].flatMap(asTrees);
  const reasons = [
    status.reason,
    condition("PodScheduled")?.reason,
    ...containers.map(({ state }) => valueAt(state, "waiting", "reason")),
    ...containers.map(({ state }) => valueAt(state, "terminated", "reason")),
  ];
  return {
    name: `${namespace}/${name}`,
    uid: asText(uid),
    owner,
    daemonSet: kind === "DaemonSet" ? placed.revision : "",
    application: isApplication ? placed.revision : "",
    ownerPath: kind === "ReplicaSet" || kind === "StatefulSet"
      ? ["/apis/apps/v1/namespaces", placed.namespace, `${kind.toLowerCase()}s`]
        .concat(encodeURIComponent(asText(controller?.name))).join("/")
      : "",
    selectedLabels: [...selectedLabelsOf(placed), ...placed.claims.length > 0 ? topology : []],
    createdMs: placed.createdMs,
    unreadySinceMs: Date.parse(asText(condition("Ready")?.lastTransitionTime)) || placed.createdMs,
    probeMs: Math.max(0, ...asTrees(valueAt(pod, "spec", "containers")).map(probeMs)),
    crashedMs: Math.max(...containers.map(crashedMs)),
    phase: asText(status.phase),
    isReady: status.phase === "Running" && condition("Ready")?.status === "True",
    reason:
      reasons.map(asText).find((each) => each !== "Completed" && /^[\w./-]{1,80}$/.test(each)) ??
        "",
    failingContainer: containers.map(describeFailing).find(Boolean),
    isEndedByKubelet: Boolean(status.reason),
    hasCapacityGrown: hasCapacityGrown(asText(status.message), allocatable),
    restarts: containers.reduce((sum, { restartCount }) => sum + (Number(restartCount) || 0), 0),
    unstableUntilMs: Math.max(0, ...containers.map(unstableUntilMs)),
  };
}

/** The text stays the same while a container alternates between running and its back-off. */
function describeFailing({ name, ready, state, lastState }: Tree): string | undefined {
  if (ready === true) return undefined;
  const { exitCode = 0, reason } = asTree(
    valueAt(state, "terminated") ?? valueAt(lastState, "terminated"),
  );
  const waiting = asText(valueAt(state, "waiting", "reason"));
  if (/Image/.test(waiting)) return `container ${name} cannot pull its image`;
  // "Unknown" is the end of a container in a reboot.
  if (exitCode !== 0 && reason !== "Unknown") {
    return `container ${name} exits with code ${exitCode}`;
  }
  return waiting.endsWith("Error") ? `container ${name} has the state ${waiting}` : undefined;
}

function selectedLabelsOf({ selectors }: PlacementPod): string[] {
  return selectors.flat().flatMap(({ matchLabels, matchExpressions }) => [
    ...Object.keys(asTree(matchLabels)),
    ...asTrees(matchExpressions).map(({ key }) => asText(key)),
  ]);
}

function probeMs({ startupProbe, readinessProbe }: Tree): number {
  return [startupProbe, readinessProbe].filter(Boolean).map(asTree).reduce(
    (sum, { periodSeconds = 10, successThreshold = 1 }) =>
      sum + 1_000 * Number(periodSeconds) * Number(successThreshold),
    0,
  );
}

function crashedMs({ lastState }: Tree): number {
  const { reason, finishedAt } = asTree(valueAt(lastState, "terminated"));
  return reason !== "Unknown" && Date.parse(asText(finishedAt)) || -Infinity;
}

/** Only the kubelet's message has the capacity at the time of a rejection; for CPUs in thousandths. */
function hasCapacityGrown(rejection: string, allocatable: Tree): boolean {
  const [, resource = "", capacity] =
    /resource: (\S+), requested: \d+, used: \d+, capacity: (\d+)/.exec(rejection) ?? [];
  const [, digits, prefix = "", isBinary] =
    /^(\d+)([mkKMGTPE])?(i)?$/.exec(asText(allocatable[resource])) ?? [];
  const exponent = prefix === "m" ? -1 : " KMGTPE".indexOf(prefix.toUpperCase());
  const amount = Number(digits) * (isBinary ? 1024 : 1000) ** exponent;
  return Math.round(amount * (resource === "cpu" ? 1000 : 1)) > Number(capacity);
}

/** A container without a readiness probe is ready between two crashes. */
function unstableUntilMs({ state, lastState, restartCount }: Tree): number {
  const { reason, startedAt, finishedAt } = asTree(valueAt(lastState, "terminated"));
  const runMs = Date.parse(asText(finishedAt)) - Date.parse(asText(startedAt));
  // "Unknown" is the end of a container in a reboot.
  const isLooping = Number(restartCount) >= 2 && reason !== "Unknown" && runMs < STABLE_RUN_MS;
  return isLooping && Date.parse(asText(valueAt(state, "running", "startedAt"))) + 1.5 * runMs || 0;
}
