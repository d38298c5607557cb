// SPDX-License-Identifier: AGPL-3.0-or-later

/** A Kubernetes cluster in virtual time: workload controllers and kubelets. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { ROLLOUT_TAINT } from "../../../adapters/kubernetes/placement_objects.ts";
import { listBestNodes } from "./testing_scheduler.ts";

/** A workload in the namespace `shop`. Each pod requests one CPU. */
export interface App {
  readonly name: string;
  /** The first node of each replica. */
  nodes: readonly string[];
  readonly kind?:
    | "stateless"
    | "volume"
    | "localVolume"
    | "emptyDir"
    | "leaderOnly"
    | "sharedNode"
    | "onePerNode"
    | "job";
  /** In place of a Deployment or a StatefulSet. Only `scalable` has a scale subresource. */
  readonly owner?: "replicaSet" | "scalable" | "operator" | undefined;
  readonly hasInitContainer?: boolean;
  /** Its StatefulSet has the policy `OrderedReady` instead of `Parallel`. */
  readonly isOrdered?: boolean;
  /** How long an evicted pod takes to end, which is also its grace period. */
  readonly terminationMs?: number;
  /** How long a new pod has a scheduling gate. */
  readonly gatedMs?: number;
  readonly minReadySeconds?: number;
  readonly startMs?: number;
  /** How long a new pod is in `ContainerCreating` before that. */
  readonly creationMs?: number;
  /** The `minAvailable` of its PodDisruptionBudget. */
  readonly minAvailable?: number;
  /** The former leader is still ready beside the new one. */
  isHandingOver?: boolean;
  /** How the change harms it. */
  harm?: "none" | "allPods" | "newPods" | "label" | "crashLoop";
  /** A fault that has nothing to do with the change. */
  fault?: "none" | "outage" | "missingConfigMap" | "quota" | "crashLoop" | "pastCrash";
}

export interface TestNode {
  readonly name: string;
  isCordoned: boolean;
  isTainted: boolean;
  isDown: boolean;
  changedMs: number | undefined;
}

export interface TestPod {
  readonly app: App;
  readonly ordinal: number;
  readonly uid: string;
  readonly createdMs: number;
  /** It belongs to a newer release. */
  isNewRelease?: boolean;
  node: TestNode | undefined;
  startedMs: number;
  isReady: boolean;
  readyChangedMs: number;
  /** When it is gone after its eviction. */
  endsMs?: number;
}

const START_MS = 1e12;
const TERMINATION_MS = 6_000;
/** The default readiness probe notices a failure after this time. */
const DETECTION_MS = 30_000;
/** A pod in a crash loop has no readiness probe. It runs for the first part of each cycle. */
const CRASH_LOOP = { runMs: 4_000, cycleMs: 20_000 };
const CUSTOM_API = "example.org/v1";
const HOST = "kubernetes.io/hostname";

export class TestCluster {
  nowMs = START_MS;
  readonly nodes: readonly TestNode[];
  pods: TestPod[] = [];
  readonly evicted: TestPod[] = [];
  #created = 0;

  constructor(
    names: readonly string[],
    readonly cpus: number,
    readonly apps: readonly App[],
    readonly random: () => number,
  ) {
    this.nodes = names.map((name) => ({
      name,
      isCordoned: false,
      isTainted: false,
      isDown: false,
      changedMs: undefined,
    }));
    for (const app of apps) {
      for (const [ordinal, first] of app.nodes.entries()) {
        this.#create(app, ordinal, START_MS / 2).node = this.nodes.find(({ name }) =>
          name === first
        );
      }
    }
    this.advance(0);
    this.advance(60_000);
  }

  /** The pods that answer requests. Kubernetes learns of a failure later. */
  countServing(app: App): number {
    return this.#podsOf(app).filter((pod) => pod.isReady && this.#works(pod, 0)).length;
  }

  /** Returns false if a PodDisruptionBudget refuses. */
  evict(uid: string): boolean {
    const pod = this.pods.find((each) => each.uid === uid && each.endsMs === undefined);
    if (pod === undefined) return true;
    if (pod.isReady && this.#countSpare(pod.app) <= 0) return false;
    // A pod without a container uses no grace period.
    const terminationMs = lacksConfigMap(pod) ? undefined : pod.app.terminationMs;
    pod.endsMs = this.nowMs + (terminationMs ?? TERMINATION_MS);
    this.evicted.push(pod);
    return true;
  }

  advance(ms: number): void {
    const nowMs = this.nowMs += ms;
    this.pods = this.pods.filter(({ endsMs = Infinity }) => endsMs > nowMs);
    for (const app of this.apps) this.#scale(app);
    for (const pod of this.pods) {
      if (pod.node === undefined && !isGated(pod, nowMs)) this.#schedule(pod);
      const isStandby = pod.app.kind === "leaderOnly" && !pod.app.isHandingOver &&
        this.#podsOf(pod.app).some((other) => other !== pod && other.isReady);
      const isReady = this.#works(pod, pod.isReady ? DETECTION_MS : 0) && !isStandby;
      if (isReady !== pod.isReady) Object.assign(pod, { isReady, readyChangedMs: nowMs });
    }
  }

  list(path: string): Tree[] {
    switch (path.replace(/.*\//, "")) {
      case "nodes":
        return this.nodes.map((node) => nodeObject(node, this.cpus));
      case "pods":
        return this.pods.map((pod) => podObject(pod, this.nowMs));
      case "persistentvolumes":
        return this.apps.filter(({ kind }) => kind === "localVolume").flatMap(volumeObjects);
      case "poddisruptionbudgets":
        return this.apps.filter(({ minAvailable }) => minAvailable).map((app) => ({
          metadata: { namespace: "shop", name: app.name },
          spec: { selector: { matchLabels: { app: app.name } } },
          status: { disruptionsAllowed: Math.max(0, this.#countSpare(app)) },
        }));
      default:
        return this.apps.filter((app) => path.endsWith(`/${kindOf(app).toLowerCase()}s`))
          .map(({ name, nodes, minReadySeconds, isOrdered }) => ({
            metadata: { namespace: "shop", name },
            spec: {
              replicas: nodes.length,
              minReadySeconds,
              podManagementPolicy: isOrdered ? "OrderedReady" : "Parallel",
            },
          }));
    }
  }

  /** Serves the controllers that are neither Deployments nor StatefulSets. */
  find(path: string): Tree | undefined {
    if (path === "/apis/apps/v1") {
      return {
        resources: [{ name: "replicasets", kind: "ReplicaSet" }, {
          name: "replicasets/scale",
          kind: "Scale",
        }],
      };
    }
    if (path === `/apis/${CUSTOM_API}`) {
      return {
        resources: [
          { name: "scalables/scale", kind: "Scale" },
          { name: "scalables", kind: "Scalable" },
          { name: "podsets", kind: "PodSet" },
        ],
      };
    }
    const app = this.apps.find((each) => {
      const scale = each.owner === "operator" ? "" : "/scale";
      return path.endsWith(`/namespaces/shop/${kindOf(each).toLowerCase()}s/${each.name}${scale}`);
    });
    return app && { spec: app.owner === "operator" ? {} : { replicas: app.nodes.length } };
  }

  #podsOf(app: App): TestPod[] {
    return this.pods.filter((pod) => pod.app === app && pod.endsMs === undefined);
  }

  #countSpare(app: App): number {
    return this.#podsOf(app).filter(({ isReady }) => isReady).length - (app.minAvailable ?? 0);
  }

  #create(app: App, ordinal: number, createdMs: number): TestPod {
    const uid = `${app.name}-${this.#created++}`;
    const pod = {
      app,
      ordinal,
      uid,
      createdMs,
      node: undefined,
      startedMs: createdMs,
      isReady: false,
      readyChangedMs: createdMs,
    };
    this.pods.push(pod);
    return pod;
  }

  /** A StatefulSet replaces a pod only when it is gone. */
  #scale(app: App): void {
    this.pods = this.pods.filter((pod) => pod.app !== app || pod.ordinal < app.nodes.length);
    const present = hasVolume(app) ? this.pods.filter((pod) => pod.app === app) : this.#podsOf(app);
    for (const ordinal of app.fault === "quota" ? [] : app.nodes.keys()) {
      if (!present.some((pod) => pod.ordinal === ordinal)) this.#create(app, ordinal, this.nowMs);
      if (app.isOrdered && !present.some((pod) => pod.ordinal === ordinal && pod.isReady)) break;
    }
  }

  #schedule(pod: TestPod): void {
    const { app, ordinal } = pod;
    const candidates = this.nodes.map((node) => {
      const pods = this.pods.filter((each) => each.node === node);
      const mountsVolume = app.kind !== "localVolume" || app.nodes[ordinal] === node.name;
      return {
        ...placementOf(node),
        node,
        isOpen: !node.isCordoned && !node.isDown && pods.length < this.cpus && mountsVolume,
        hasTwin: pods.some((each) => each.app === app),
      };
    });
    const best = listBestNodes(constraintsOf(app), candidates);
    pod.node = best[Math.floor(this.random() * best.length)]?.node;
    pod.startedMs = this.nowMs;
  }

  #works(pod: TestPod, delayMs: number): boolean {
    const { app, node, startedMs } = pod;
    if (node === undefined || node.isDown || app.fault === "outage" || lacksConfigMap(pod)) {
      return false;
    }
    if (isInCrashLoop(pod)) {
      return (this.nowMs - startedMs) % CRASH_LOOP.cycleMs < CRASH_LOOP.runMs;
    }
    const { changedMs = Infinity } = node;
    if (app.harm === "allPods" && this.nowMs >= changedMs + delayMs) return false;
    if (app.harm === "newPods" && startedMs >= changedMs) return false;
    return this.nowMs >= startedMs + (app.creationMs ?? 0) + (app.startMs ?? 2_000);
  }
}

function hasVolume({ kind }: App): boolean {
  return kind === "volume" || kind === "localVolume";
}

function kindOf(app: App): string {
  const kinds = { replicaSet: "ReplicaSet", scalable: "Scalable", operator: "PodSet" };
  if (app.kind === "job") return "Job";
  return app.owner ? kinds[app.owner] : hasVolume(app) ? "StatefulSet" : "Deployment";
}

function ownerOf({ app, isNewRelease }: TestPod): Tree {
  const kind = kindOf(app);
  const apiVersion = kind === "Scalable" || kind === "PodSet" ? CUSTOM_API : "apps/v1";
  return kind === "Deployment"
    ? { apiVersion, kind: "ReplicaSet", name: `${app.name}-${isNewRelease ? 2 : 1}` }
    : { apiVersion, kind, name: app.name };
}

function isGated({ app, createdMs }: TestPod, nowMs: number): boolean {
  return nowMs < createdMs + (app.gatedMs ?? 0);
}

function lacksConfigMap({ app, createdMs, isNewRelease = false }: TestPod): boolean {
  return isNewRelease || app.fault === "missingConfigMap" && createdMs > START_MS;
}

function placementOf({ name, isTainted, changedMs }: TestNode) {
  return {
    labels: { [HOST]: name, ...changedMs === undefined && { disk: "ssd" } },
    taints: isTainted ? [ROLLOUT_TAINT] : [],
  };
}

function constraintsOf({ name, kind, harm }: App): Tree {
  const term = {
    requiredDuringSchedulingIgnoredDuringExecution: [{
      topologyKey: HOST,
      labelSelector: { matchLabels: { app: name } },
    }],
  };
  return {
    nodeSelector: harm === "label" ? { disk: "ssd" } : {},
    affinity: {
      ...kind === "sharedNode" && { podAffinity: term },
      ...kind === "onePerNode" && { podAntiAffinity: term },
    },
  };
}

function nodeObject(node: TestNode, cpus: number): Tree {
  const [{ name, isCordoned, isDown }, { labels, taints }] = [node, placementOf(node)];
  return {
    metadata: { name, labels },
    spec: { unschedulable: isCordoned, taints },
    status: {
      conditions: [{ type: "Ready", status: isDown ? "Unknown" : "True" }],
      allocatable: { cpu: String(cpus), pods: "110" },
    },
  };
}

function volumeObjects({ name, nodes }: App): Tree[] {
  return nodes.map((node, ordinal) => ({
    spec: {
      claimRef: { namespace: "shop", name: `${name}-${ordinal}` },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [{
            matchExpressions: [{ key: HOST, operator: "In", values: [node] }],
          }],
        },
      },
    },
  }));
}

function waitingStateOf(pod: TestPod, nowMs: number): Tree | undefined {
  if (lacksConfigMap(pod)) {
    return { reason: "CreateContainerConfigError", message: 'configmap "settings" not found' };
  }
  const isCreating = nowMs < pod.startedMs + (pod.app.creationMs ?? 0);
  const reason = pod.app.hasInitContainer ? "PodInitializing" : "ContainerCreating";
  return isCreating ? { reason } : undefined;
}

function isInCrashLoop({ app, node }: TestPod): boolean {
  return app.fault === "crashLoop" || app.harm === "crashLoop" && node?.changedMs !== undefined;
}

function restartsOf(pod: TestPod, nowMs: number): Tree | undefined {
  const { app, startedMs } = pod;
  const { runMs, cycleMs } = CRASH_LOOP;
  const hasCrashedOnce = app.fault === "pastCrash" && startedMs < START_MS;
  const restartCount = isInCrashLoop(pod)
    ? Math.floor((nowMs - startedMs) / cycleMs)
    : Number(hasCrashedOnce);
  if (restartCount === 0) return undefined;
  const lastMs = startedMs + (restartCount - 1) * cycleMs;
  const [startedAt, finishedAt] = [lastMs, lastMs + runMs].map((ms) => new Date(ms).toISOString());
  return { restartCount, lastState: { terminated: { startedAt, finishedAt } } };
}

function podObject(pod: TestPod, nowMs: number): Tree {
  const { app, uid, node } = pod;
  const reason = isGated(pod, nowMs) ? "SchedulingGated" : "Unschedulable";
  const waiting = waitingStateOf(pod, nowMs);
  const running = { startedAt: new Date(pod.startedMs + (app.creationMs ?? 0)).toISOString() };
  return {
    metadata: {
      namespace: "shop",
      name: app.isOrdered ? `${app.name}-${pod.ordinal}` : uid,
      uid,
      labels: { app: app.name, "pod-template-hash": pod.isNewRelease ? "2" : "1" },
      ownerReferences: [{ ...ownerOf(pod), uid: app.name, controller: true }],
      creationTimestamp: new Date(pod.createdMs).toISOString(),
      deletionTimestamp: pod.endsMs && new Date(pod.endsMs).toISOString(),
    },
    spec: {
      nodeName: node?.name,
      schedulingGates: isGated(pod, nowMs) ? [{ name: "example.org/quota" }] : [],
      ...constraintsOf(app),
      containers: [{ readinessProbe: {}, resources: { requests: { cpu: "1" } } }],
      volumes: [
        ...hasVolume(app)
          ? [{ persistentVolumeClaim: { claimName: `${app.name}-${pod.ordinal}` } }]
          : [],
        ...app.kind === "emptyDir" ? [{ emptyDir: {} }] : [],
      ],
    },
    status: {
      conditions: [
        {
          type: "Ready",
          status: pod.isReady ? "True" : "False",
          lastTransitionTime: new Date(pod.readyChangedMs).toISOString(),
        },
        ...node ? [] : [{ type: "PodScheduled", status: "False", reason }],
      ],
      initContainerStatuses: app.hasInitContainer ? [{ state: { waiting } }] : [],
      containerStatuses: [{
        state: waiting || !node ? { waiting } : { running },
        ...restartsOf(pod, nowMs),
      }],
    },
  };
}
