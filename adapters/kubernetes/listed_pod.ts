// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reduces a pod to the fields that drains, plans and checks read. @module */

import { asText, asTree, asTrees, isEvictedByDrain, type Tree, valueAt } from "./objects.ts";
import { type PlacementPod, readPlacementPod } from "./placement_objects.ts";

/** All that is kept of a pod in the list of a whole cluster. */
export interface ListedPod extends PlacementPod {
  /** It runs until it is deleted, and its controller then replaces it. */
  readonly isReplica: boolean;
  /** The API version of its controller. */
  readonly apiVersion: string;
  /** The `minReadySeconds` of its controller, in ms. */
  readonly minReadyMs: number;
  /** When it last became ready or unready, by its node's clock. */
  readonly readyChangedMs: number;
  /** How long it took to become ready, or may take according to its probes. */
  readonly startMs: number;
  /** How long it may take according to its probes. */
  readonly declaredStartMs: number;
  /** How long its readiness probe needs to notice a failure. */
  readonly detectionMs: number;
  readonly hasRestarted: boolean;
  /** For how long a container ran before its last restart; infinite if that is unknown. */
  readonly lastRunMs: number;
  /** When the last of its running containers started; else 0. */
  readonly runningSinceMs: number;
  /**
   * Such as `CrashLoopBackOff`; empty if its containers run. It is `ContainerCreating` whenever the
   * pod only waits for an image or a volume, also if it has init containers.
   */
  readonly reason: string;
  /** The reason with its message. */
  readonly error: string;
  /** It has an emptyDir or a hostPath, or is marked as not safe to evict. */
  readonly hasLocalData: boolean;
  /** Pod affinity or a ReadWriteOnce volume ties it to the node of another pod. */
  readonly sharesNode: boolean;
  /** It has the annotation that declares the standbys of its workload. */
  readonly hasStandbys: boolean;
  /** The objects without which it does not start; see {@linkcode listReferences}. */
  readonly references: readonly string[];
}

/** With the value `true` on a pod or its controller: replicas that run and are not ready are standbys. */
export const STANDBYS_ANNOTATION = "batuta.altlinux.org/standbys";

/** A pod that became ready later than this after its start has recovered from a failure, in ms. */
const MAX_START_MS = 10 * 60_000;

const MAX_ERROR_LENGTH = 240;

/** Reads a pod. Only other objects tell its `volumes`, `minReadyMs`, and whether it shares a volume. */
export function readListedPod(object: Tree): ListedPod {
  const pod = readPlacementPod(object);
  const { ownerReferences } = asTree(object.metadata);
  return {
    ...pod,
    isReplica: isReplica(pod, object),
    apiVersion: asText(asTrees(ownerReferences).find(({ controller }) => controller)?.apiVersion),
    minReadyMs: 0,
    ...readTimes(object),
    ...readError(object),
    hasLocalData: hasLocalData(object),
    sharesNode: hasHostAffinity(object),
    hasStandbys: declaresStandbys(object),
    references: listReferences(object.spec),
  };
}

/** Whether a pod or a controller has {@linkcode STANDBYS_ANNOTATION}. */
export function declaresStandbys({ metadata }: Tree): boolean {
  return valueAt(metadata, "annotations", STANDBYS_ANNOTATION) === "true";
}

/** The ConfigMaps and Secrets that the spec of a pod requires, as `KIND NAME`. */
export function listReferences(spec: unknown): string[] {
  const containers = ["initContainers", "containers"].flatMap((key) => asTrees(valueAt(spec, key)));
  const volumes = asTrees(valueAt(spec, "volumes"));
  const sources = [
    ...volumes,
    ...volumes.flatMap(({ projected }) => asTrees(valueAt(projected, "sources"))),
    ...containers.flatMap(({ envFrom }) => asTrees(envFrom)),
    ...containers.flatMap(({ env }) => asTrees(env)).map(({ valueFrom }) => asTree(valueFrom)),
  ];
  const references = sources.flatMap((source) =>
    Object.entries({
      ConfigMap: source.configMap ?? source.configMapRef ?? source.configMapKeyRef,
      Secret: source.secret ?? source.secretRef ?? source.secretKeyRef,
    }).flatMap(([kind, reference]) => {
      const { name, secretName = name, optional } = asTree(reference);
      return secretName && optional !== true ? `${kind} ${asText(secretName)}` : [];
    })
  );
  // Kubernetes adds this one to every pod and every namespace.
  return [...new Set(references)].filter((each) => each !== "ConfigMap kube-root-ca.crt");
}

function isReplica(pod: PlacementPod, { spec }: Tree): boolean {
  const isFinite = pod.owners.includes("Job") ||
    (valueAt(spec, "restartPolicy") ?? "Always") !== "Always";
  return isEvictedByDrain(pod) && !pod.workload.startsWith("Pod ") && !isFinite;
}

function timeOf(value: unknown): number {
  return Date.parse(asText(value)) || 0;
}

function conditionOf(status: unknown, type: string): Tree {
  return asTrees(valueAt(status, "conditions")).find((each) => each.type === type) ?? {};
}

function readTimes(
  { metadata, spec, status }: Tree,
): Pick<ListedPod, "readyChangedMs" | "startMs" | "declaredStartMs" | "detectionMs"> {
  const readyChangedMs = timeOf(conditionOf(status, "Ready").lastTransitionTime);
  const observedMs = readyChangedMs -
    timeOf(valueAt(status, "startTime") ?? valueAt(metadata, "creationTimestamp"));
  const containers = asTrees(valueAt(spec, "containers"));
  const declaredStartMs = Math.max(
    0,
    ...containers.map(({ startupProbe, readinessProbe }) =>
      delayMsOf(startupProbe) + failureMsOf(startupProbe) + delayMsOf(readinessProbe)
    ),
  );
  return {
    readyChangedMs,
    startMs: Math.max(observedMs < MAX_START_MS ? observedMs : 0, declaredStartMs),
    declaredStartMs,
    detectionMs: Math.max(
      0,
      ...containers.map(({ readinessProbe }) => failureMsOf(readinessProbe)),
    ),
  };
}

function delayMsOf(probe: unknown): number {
  return 1_000 * (Number(valueAt(probe, "initialDelaySeconds")) || 0);
}

function failureMsOf(probe: unknown): number {
  if (!probe) return 0;
  const { periodSeconds = 10, failureThreshold = 3, timeoutSeconds = 1 } = asTree(probe);
  const intervalSeconds = Math.max(Number(periodSeconds), Number(timeoutSeconds));
  return 1_000 * (intervalSeconds * Number(failureThreshold) + Number(timeoutSeconds)) || 0;
}

function readError(
  { spec, status }: Tree,
): Pick<ListedPod, "reason" | "error" | "hasRestarted" | "lastRunMs" | "runningSinceMs"> {
  const containers = ["initContainerStatuses", "containerStatuses"].flatMap((key) =>
    asTrees(valueAt(status, key))
  );
  const causes = [
    conditionOf(status, "PodScheduled"),
    ...containers.map(({ state }) => asTree(valueAt(state, "waiting"))),
    // The message of an exit is the application's own output, which may have secrets.
    ...containers.map(({ state }): Tree => ({ reason: valueAt(state, "terminated", "reason") })),
  ].filter(({ reason }) => reason && reason !== "Completed");
  // The kubelet reports PodInitializing both while it pulls, and while an init container works.
  const cause = causes.find(({ reason }) => reason !== "PodInitializing") ??
    (causes.length > 0 && !runsInitContainer(spec, status)
      ? { reason: "ContainerCreating" }
      : causes[0]);
  return {
    reason: asText(cause?.reason),
    error: [cause?.reason, cause?.message].map(asText).filter(Boolean).join(": ").slice(
      0,
      MAX_ERROR_LENGTH,
    ),
    hasRestarted: containers.some(({ restartCount }) => Number(restartCount) > 0),
    lastRunMs: Math.min(...containers.map(lastRunMsOf)),
    runningSinceMs: Math.max(
      0,
      ...containers.map(({ state }) => timeOf(valueAt(state, "running", "startedAt"))),
    ),
  };
}

/** A sidecar that has started holds up no other container. */
function runsInitContainer(spec: unknown, status: unknown): boolean {
  const sidecars = asTrees(valueAt(spec, "initContainers"))
    .filter(({ restartPolicy }) => restartPolicy === "Always").map(({ name }) => name);
  return asTrees(valueAt(status, "initContainerStatuses")).some(({ name, state, started }) =>
    valueAt(state, "running") && !(started && sidecars.includes(name))
  );
}

function lastRunMsOf({ lastState }: Tree): number {
  const { startedAt, finishedAt } = asTree(valueAt(lastState, "terminated"));
  const ms = Date.parse(asText(finishedAt)) - Date.parse(asText(startedAt));
  return ms >= 0 ? ms : Infinity;
}

function hasLocalData({ metadata, spec }: Tree): boolean {
  return valueAt(metadata, "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict") ===
      "false" ||
    asTrees(valueAt(spec, "volumes")).some(({ emptyDir, hostPath }) => emptyDir ?? hostPath);
}

function hasHostAffinity({ spec }: Tree): boolean {
  return asTrees(
    valueAt(spec, "affinity", "podAffinity", "requiredDuringSchedulingIgnoredDuringExecution"),
  )
    .some(({ topologyKey }) => topologyKey === "kubernetes.io/hostname");
}
