// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the workloads of a node with its baseline: those that worked there must be ready if they
 * are still there, and must have room.
 *
 * A workload is one revision of one controller. A redeployed one is therefore new, and is not judged.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { NodePod, NodeWorkloads } from "../../../adapters/kubernetes/node_workloads.ts";
import type { PlacementNode, Taint } from "../../../adapters/kubernetes/placement_objects.ts";
import {
  type OutcomeBaseline,
  type SchedulingBaseline,
  SchedulingBaselineSchema,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Finding } from "./checks.ts";
import { findMisfits } from "./misfits.ts";

/** A finding of an outcome check, without the check's name. */
export type Fault = Omit<Finding, "check"> & { readonly item: string };

/** What is known about a node besides its pods. */
export interface WorkloadContext {
  readonly before: OutcomeBaseline;
  readonly ranBefore: (pod: NodePod) => boolean;
  readonly isControlPlane: boolean;
  /** The machine's time; infinite if it is unknown. */
  readonly machineMs: number;
}

/** The reasons of a pod that may only be slow. */
export const STARTING: readonly string[] = ["", "ContainerCreating", "PodInitializing"];

/** The kubelet forgets a container's crash after this time. */
const STABLE_MS = 10 * 60_000;

/** A younger pod may be ready only because it has not reached its first crash, in ms. */
const MIN_AGE_MS = 30_000;

/**
 * An application's pod may be unready for this long if it is new on a changed node, or runs on a
 * control plane, whose clients exit while its API server restarts.
 *
 * @limit Rollouts
 */
const WORKLOAD_START_MS = 300_000;

/** Probes that take no longer than this succeed before a fault has lasted, in ms. */
const QUICK_PROBE_MS = 20_000;

/** A restarted kubelet reports a pod as unready until it has probed the pod again. */
export function awaitsProbe(
  { reason, probeMs, unreadySinceMs }: NodePod,
  machineMs: number,
): boolean {
  return reason === "" && probeMs > QUICK_PROBE_MS && machineMs - unreadySinceMs < probeMs;
}

/** The workloads whose pods on a node are all ready, and have neither just started nor crashed lately. */
export function listWorking(pods: readonly NodePod[], machineMs: number): string[] {
  return [...Map.groupBy(pods.filter(isApplication), ({ application }) => application)]
    .filter(([, own]) =>
      own.every(({ isReady, createdMs, crashedMs }) =>
        isReady && Math.max(createdMs + MIN_AGE_MS, crashedMs + STABLE_MS) <= machineMs
      )
    ).map(([id]) => id);
}

/** Whether a revision, as `NAMESPACE/CONTROLLER/HASH`, is one of these `NAMESPACE/NAME` workloads. */
export function isRevisionOf(revision: string, workloads: readonly string[]): boolean {
  const [namespace, controller = "", hash] = revision.split("/");
  // A Deployment has the hash in the name of its ReplicaSet.
  const names = hash ? [controller] : [controller, controller.replace(/-[^-]+$/, "")];
  return names.some((name) => workloads.includes(`${namespace}/${name}`));
}

function isApplication({ application, phase }: NodePod): boolean {
  return application !== "" && phase !== "Succeeded" && phase !== "Failed";
}

/** The applications that worked on the node, and have only unready pods there now. */
export function findUnready(
  { pods, node, downElsewhere, readyElsewhere, soleReadyMs }: NodeWorkloads,
  { before, ranBefore, isControlPlane, machineMs }: WorkloadContext,
): Fault[] {
  // A pod may need another that was evicted, and that can return only after the uncordon.
  if (node.isUnschedulable) return [];
  const hasHadTime = (pod: NodePod): boolean =>
    !isControlPlane && (ranBefore(pod) || !STARTING.includes(pod.reason)) ||
    Number.isFinite(machineMs) && machineMs - pod.unreadySinceMs >= WORKLOAD_START_MS;
  return before.applications.flatMap((item) => {
    const own = pods.filter((pod) => isApplication(pod) && pod.application === item);
    const pod = own.find(hasHadTime);
    if (pod === undefined || own.some(({ isReady }) => isReady)) return [];
    if (own.every((each) => isStandby(each, soleReadyMs.get(item), before))) return [];
    const isDown = downElsewhere.includes(item);
    // A new pod may start on no node. Only the drain rule can compare it with another new one.
    const isInconclusive = isDown || !ranBefore(pod) || awaitsProbe(pod, machineMs);
    const message = `pod ${pod.name} is not ready` + (pod.reason && ` (${pod.reason})`) +
      (isDown ? ", like the replicas on other nodes" : "");
    const isStarting = STARTING.includes(pod.reason);
    const hasReadyReplicas = pod.reason === "" && readyElsewhere.includes(item);
    return { item, message, isInconclusive, isStarting, hasReadyReplicas };
  });
}

/**
 * Whether a pod is a former leader: it was the only ready replica, runs without an error, and one
 * other has become ready since. That time alone proves nothing: a kubelet's restart renews it too.
 */
function isStandby(
  { application, phase, reason, crashedMs, unreadySinceMs }: NodePod,
  successorMs: number | undefined,
  { leaders, scheduling }: OutcomeBaseline,
): boolean {
  if (!leaders.includes(application)) return false;
  const sinceMs = scheduling?.takenMs || unreadySinceMs - WORKLOAD_START_MS;
  // A leader exits when it loses its lease, but not again afterwards.
  return successorMs !== undefined && successorMs > sinceMs && phase === "Running" &&
    reason === "" && crashedMs <= successorMs + MIN_AGE_MS;
}

/** Records what lets the scheduler put the present pods on a node. */
export function schedulingBaselineOf(
  { node, pods }: NodeWorkloads,
  machineMs: number,
): SchedulingBaseline {
  const keys = [...new Set(pods.flatMap(({ selectedLabels }) => selectedLabels))];
  return create(SchedulingBaselineSchema, {
    taints: node.taints.map(hashOfTaint),
    selectedLabels: keys,
    labels: Object.fromEntries(Object.entries(node.labels).filter(([key]) => keys.includes(key))),
    allocatable: { ...node.allocatable },
    takenMs: Number.isFinite(machineMs) ? machineMs : 0,
  });
}

/** A value may come from a secret. */
function hashOfTaint({ key, value, effect }: Taint): string {
  return createHash("sha256").update(`${key}=${value}:${effect}`).digest("base64url").slice(0, 8);
}

/** Whether a node may take fewer pods than before. Only then is the whole cluster read. */
export function hasShrunk(node: PlacementNode, before: SchedulingBaseline | undefined): boolean {
  return before !== undefined && (
    node.taints.some((taint) => !before.taints.includes(hashOfTaint(taint))) ||
    before.selectedLabels.some((key) => node.labels[key] !== before.labels[key]) ||
    Object.entries(before.allocatable)
      .some(([name, amount]) => isSetByConfig(name) && (node.allocatable[name] ?? 0) < amount)
  );
}

/** A device plugin registers its resource again some time after each start of the kubelet. */
function isSetByConfig(resource: string): boolean {
  return !resource.includes("/");
}

/** The workloads that worked on the node, and that its new taints, labels or size leave no room. */
export function findWithoutRoom(
  { node: reported, placement }: NodeWorkloads,
  { before: { scheduling, applications, daemonSets } }: WorkloadContext,
): Fault[] {
  if (scheduling === undefined || placement === undefined) return [];
  if (typeof placement === "string") {
    const message = `the room for the node's workloads is unknown: ${placement}`;
    return [{ item: "placement", message, isInconclusive: true }];
  }
  const { taints, selectedLabels, labels, allocatable, takenMs } = scheduling;
  const devices = Object.entries(allocatable).filter(([name]) => !isSetByConfig(name));
  const node = {
    ...reported,
    allocatable: { ...reported.allocatable, ...Object.fromEntries(devices) },
  };
  const others = Object.entries(node.labels).filter(([key]) => !selectedLabels.includes(key));
  const old = {
    ...node,
    taints: node.taints.filter((taint) => taints.includes(hashOfTaint(taint))),
    labels: { ...Object.fromEntries(others), ...labels },
    allocatable,
  };
  const judged = placement.pods.flatMap((pod) =>
    applications.includes(pod.revision)
      ? { ...pod, node: node.name }
      : daemonSets.includes(pod.revision)
      ? pod
      : []
  );
  const before = {
    ...placement,
    nodes: [old, ...placement.nodes.filter(({ name }) => name !== node.name)],
    // An application that is scaled up until the cluster is full shows no fault of the node.
    pods: placement.pods.filter(({ createdMs }) => takenMs === 0 || createdMs <= takenMs),
  };
  return findMisfits(before, [node], judged)
    .map(({ workload, message }) => ({ item: workload, message }));
}
