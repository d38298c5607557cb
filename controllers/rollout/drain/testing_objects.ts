// SPDX-License-Identifier: AGPL-3.0-or-later

/** The workloads, nodes and pods of a test cluster, and their Kubernetes objects. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { ROLLOUT_TAINT } from "../../../adapters/kubernetes/placement_objects.ts";
import { STANDBYS_ANNOTATION } from "../../../adapters/kubernetes/listed_pod.ts";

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
  /** What says that a `leaderOnly` workload has standbys; by default the annotation of its pods. */
  readonly standbys?: "annotation" | "vault" | "nothing";
  /** Its pods name the ConfigMap that the fault `missingConfigMap` deletes. */
  readonly namesConfigMap?: boolean;
  /** The former leader is still ready beside the new one. */
  isHandingOver?: boolean;
  /** How the change harms it. */
  harm?: "none" | "allPods" | "newPods" | "label" | "crashLoop";
  /** A fault that has nothing to do with the change. With `probe`, new pods run and are not ready. */
  fault?: "none" | "outage" | "probe" | "missingConfigMap" | "quota" | "crashLoop" | "pastCrash";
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
  /** It runs, and fails its readiness probe. */
  failsProbe?: boolean;
  node: TestNode | undefined;
  startedMs: number;
  isReady: boolean;
  readyChangedMs: number;
  /** When it is gone after its eviction. */
  endsMs?: number;
}

/** A pod in a crash loop has no readiness probe. It runs for the first part of each cycle. */
export const CRASH_LOOP = { runMs: 4_000, cycleMs: 20_000 };
export const CUSTOM_API = "example.org/v1";
const HOST = "kubernetes.io/hostname";
export const START_MS = 1e12;

export function hasVolume({ kind }: App): boolean {
  return kind === "volume" || kind === "localVolume";
}

export function kindOf(app: App): string {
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

export function isGated({ app, createdMs }: TestPod, nowMs: number): boolean {
  return nowMs < createdMs + (app.gatedMs ?? 0);
}

export function lacksConfigMap({ app, createdMs, isNewRelease = false }: TestPod): boolean {
  return isNewRelease || app.fault === "missingConfigMap" && createdMs > START_MS;
}

export function placementOf({ name, isTainted, changedMs }: TestNode) {
  return {
    labels: { [HOST]: name, ...changedMs === undefined && { disk: "ssd" } },
    taints: isTainted ? [ROLLOUT_TAINT] : [],
  };
}

export function constraintsOf({ name, kind, harm }: App): Tree {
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

export function containersOf({ namesConfigMap, name }: App): Tree[] {
  const envFrom = namesConfigMap ? [{ configMapRef: { name } }] : [];
  return [{ readinessProbe: {}, resources: { requests: { cpu: "1" } }, envFrom }];
}

export function nodeObject(node: TestNode, cpus: number): Tree {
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

export function volumeObjects({ name, nodes }: App): Tree[] {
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

export function isInCrashLoop({ app, node }: TestPod): boolean {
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

export function podObject(pod: TestPod, nowMs: number): Tree {
  const { app, uid, node } = pod;
  const reason = isGated(pod, nowMs) ? "SchedulingGated" : "Unschedulable";
  const { standbys = app.kind === "leaderOnly" ? "annotation" : "nothing" } = app;
  const waiting = waitingStateOf(pod, nowMs);
  const running = { startedAt: new Date(pod.startedMs + (app.creationMs ?? 0)).toISOString() };
  return {
    metadata: {
      namespace: "shop",
      name: app.isOrdered ? `${app.name}-${pod.ordinal}` : uid,
      uid,
      labels: {
        app: app.name,
        "pod-template-hash": pod.isNewRelease ? "2" : "1",
        ...standbys === "vault" &&
          {
            "vault-active": String(pod.isReady),
            "vault-sealed": String(app.fault === "probe" && pod.createdMs > START_MS),
          },
      },
      annotations: standbys === "annotation" ? { [STANDBYS_ANNOTATION]: "true" } : {},
      ownerReferences: [{ ...ownerOf(pod), uid: app.name, controller: true }],
      creationTimestamp: new Date(pod.createdMs).toISOString(),
      deletionTimestamp: pod.endsMs && new Date(pod.endsMs).toISOString(),
    },
    spec: {
      nodeName: node?.name,
      schedulingGates: isGated(pod, nowMs) ? [{ name: "example.org/quota" }] : [],
      ...constraintsOf(app),
      containers: containersOf(app),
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
