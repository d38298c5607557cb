// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The drain of a canary before a change that needs no reboot. It takes the steps of every
 * disruption, but never makes its change wait: a guard that refuses, or the deadline, ends it with a
 * `skipReason`. The change then withdraws its operation, which uncordons the node.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { codeOf } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { isEvictedByDrain, readPod, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { readPlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { CANARY_DRAIN_MS, CANARY_REPLACEMENT_MS, SKIPPED_MS } from "../../safety/timers.ts";
import { listEvictable, planCanaryPods, readClusterPods, workloadsOf } from "./canary_pods.ts";
import {
  describeRefusals,
  type DrainPort,
  evictPods,
  type NodeReference,
  setCordoned,
} from "./drain.ts";
import { type Changes, enter, type Move, type Situation } from "./procedure_facts.ts";

const POLL_MS = 500;

/** A slower call would use up the time of the drain. */
const CALL_MS = 5_000;

/** The fields that change when a canary's drain begins, or another operation takes it over. */
export function observeCanary(
  stored: MachineDisruptionSpec,
  purpose: Purpose,
  operationId: string,
  nowMs: number,
): Changes {
  if (purpose === Purpose.CANARY) {
    const isKnown = stored.purpose === purpose && stored.tickets.includes(operationId);
    const canaryDeadline = timestampFromMs(nowMs + CANARY_DRAIN_MS);
    return isKnown ? {} : { canaryDeadline, skipReason: "" };
  }
  if (stored.purpose !== Purpose.CANARY) return {};
  // The canary's drain is partial, so it counts for no other operation, even when it has ended.
  const hasBegun = stored.step !== Step.QUEUED && stored.step !== Step.UNCORDON;
  return { canaryDeadline: undefined, skipReason: "", ...hasBegun && enter(Step.INSPECT, nowMs) };
}

/** Plans a step before the node is drained. `wait` is the refusal of a guard. */
export function planCanaryDrain(
  situation: Situation,
  { wait, hasSlot }: { readonly wait: Reason | undefined; readonly hasSlot: boolean },
): Move {
  const { record, nowMs } = situation;
  if (record.skipReason !== "") return {};
  const leftMs = instantMs(record.canaryDeadline) - nowMs;
  const isLate = leftMs <= 0 || leftMs > CANARY_DRAIN_MS;
  if (isLate && record.step === Step.DRAIN && record.hasListedPods && record.pods.length === 0) {
    // No Service sends requests to a terminating pod.
    return { changes: { ...enter(Step.READY, nowMs), isDrained: true }, retryAfterMs: 0 };
  }
  const skipReason = findBlocker(situation, wait) ??
    (isLate || record.step === Step.QUEUED && leftMs < CANARY_DRAIN_MS / 2
      ? `the drain is not quick: ${record.blocker || wait?.message || "its time has run out"}`
      : undefined);
  if (skipReason !== undefined) return { changes: { skipReason } };
  if (record.step === Step.QUEUED) {
    return hasSlot && wait === undefined
      ? { changes: enter(Step.INSPECT, nowMs), retryAfterMs: 0 }
      : { waiting: wait ?? DisruptionReason.WaitingForDisruptionBudget(), retryAfterMs: POLL_MS };
  }
  return {
    call: record.step === Step.INSPECT ? "inspect" : "drain",
    waiting: RemovalReason.DrainingNode(record.blocker || "evicting its pods"),
    retryAfterMs: record.hasListedPods ? POLL_MS : 0,
  };
}

function findBlocker(
  { record, hasNode, config }: Situation,
  wait: Reason | undefined,
): string | undefined {
  if (!hasNode) return "the machine has no Node";
  if (record.isBroken) return "the machine is broken";
  if (!config?.spec.applyingSha256) return "another operation has held the node";
  if (record.step === Step.INSPECT && record.blocker !== "") return record.blocker;
  return wait?.code === DisruptionReason.WaitingForHealthChecks.code ? undefined : wait?.message;
}

/** The node of a canary, and the means to call its cluster. */
export interface CanaryCall {
  readonly kubernetes: DrainPort;
  readonly node: NodeReference;
  readonly record: MachineDisruptionSpec;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

function listerOf({ kubernetes, node, signal }: CanaryCall) {
  return (path: string): Promise<readonly Tree[]> =>
    kubernetes.list(node.cluster, path, { signal, timeoutMs: CALL_MS });
}

/** Chooses the pods to evict, before the node is cordoned. */
export async function inspectCanary(
  call: CanaryCall,
  podSelector: string | undefined,
): Promise<Changes> {
  const { node, record, nowMs } = call;
  const cluster = await readClusterPods(listerOf(call));
  const { blocker, evicted, kept } = planCanaryPods(cluster, node.name, podSelector);
  if (blocker !== undefined) return { skipReason: blocker };
  const isCordoned = cluster.nodes.some((each) => each.name === node.name && each.isUnschedulable);
  return {
    ...enter(Step.DRAIN, nowMs),
    // A node that a user has cordoned stays cordoned afterwards.
    cordoned: record.cordoned || !isCordoned,
    pods: evicted.map(({ uid }) => uid),
    owners: [...new Set([...evicted, ...kept].flatMap(({ controller }) => controller || []))],
  };
}

/** Makes the next calls. `pods` keeps the pods that have not been evicted. */
export async function drainCanary(call: CanaryCall): Promise<Changes> {
  const { kubernetes, node, record, nowMs, signal } = call;
  if (!record.hasListedPods) await setCordoned(kubernetes, node, true, signal);
  const own = (await kubernetes.listLeavingPods(node.cluster, node.name, { signal }))
    .filter(({ uid, controller, isTerminating }) =>
      record.pods.includes(uid) || isTerminating && record.owners.includes(controller)
    );
  if (own.length === 0) return { ...enter(Step.READY, nowMs), isDrained: true };
  const namespaces = [...new Set(own.map(({ namespace }) => encodeURIComponent(namespace)))];
  const all = (await Promise.all(
    namespaces.map((namespace) => listerOf(call)(`/api/v1/namespaces/${namespace}/pods`)),
  )).flat().map(readPlacementPod);
  const stranded = all.filter((pod) =>
    pod.isUnschedulable && record.owners.includes(pod.controller)
  );
  if (stranded.length > 0) return { skipReason: `no other node takes ${workloadsOf(stranded)}` };
  const remaining = all.filter((pod) => record.pods.includes(pod.uid) && !pod.isTerminating);
  const due = listEvictable(remaining, all);
  const refusals = await evictPods(kubernetes, node, due, signal);
  const held = remaining.filter((pod) => !due.includes(pod));
  const blocker = refusals.length > 0 ? describeRefusals(refusals) : RemovalReason.DrainingNode(
    held.length > 0
      ? `${workloadsOf(held)} has no ready pod on another node`
      : "evicted pods have not terminated",
  );
  // A bad change would take this workload down altogether, and its replacement may pull an image.
  const isExtended = held.length > 0 && refusals.length === 0 &&
    Math.abs(nowMs - instantMs(record.since)) < CANARY_REPLACEMENT_MS;
  return {
    ...isExtended && instantMs(record.canaryDeadline) - nowMs < CANARY_DRAIN_MS - CALL_MS &&
      { canaryDeadline: timestampFromMs(nowMs + CANARY_DRAIN_MS) },
    pods: [...held, ...refusals.map(({ pod }) => pod)].map(({ uid }) => uid),
    hasListedPods: true,
    blocker: blocker.message,
    blockerCode: blocker.code,
  };
}

/** Whether a canary's drain has ended recently, and a replacement of a pod is not ready yet. */
export async function hasStartingPods(call: CanaryCall): Promise<boolean> {
  const { record: { purpose, owners, canaryDeadline }, nowMs, signal } = call;
  const isRecent = (ms: number): boolean => Math.abs(nowMs - ms) < SKIPPED_MS;
  if (purpose !== Purpose.CANARY || owners.length === 0) return false;
  if (!isRecent(instantMs(canaryDeadline))) return false;
  try {
    return (await listerOf(call)("/api/v1/pods")).map(readPod).some((pod) =>
      owners.includes(pod.controller) && !pod.isReady && isEvictedByDrain(pod) &&
      !pod.isTerminating && isRecent(pod.createdMs)
    );
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    return false;
  }
}
