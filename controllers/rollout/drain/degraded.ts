// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes a workload that may want several replicas, and had only one ready from the start. @module */

import { TrackedWorkload_Pin as Pin } from "../../../proto/gen/batuta/drain_pb.ts";
import type { RolloutContext, Workload } from "./facts.ts";
import type { Replica } from "./replicas.ts";
import { findScaleError, isCrashLooping, startLimitMs } from "./tracking.ts";

/**
 * The only ready replica, if the others of its template are missing, starting or failing: its own
 * replacement would fare no better. A standby, a pod of another release and one without room say
 * nothing about that. The last two do count if an ordered StatefulSet would wait for them.
 */
export function findLastOfDegraded(
  { record, pods }: Workload,
  context: Pick<RolloutContext, "cluster" | "nowMs">,
): Replica | undefined {
  const { cluster: { nodes, desired }, nowMs } = context;
  const [last, second] = pods.filter((pod) => pod.isReady && !isCrashLooping(pod, context));
  const wantsOne = record.wanted < 2 && !findScaleError(record, context);
  if (record.isReplicated || wantsOne || nodes.length < 2) return undefined;
  if (last === undefined || second !== undefined) return undefined;
  const others = pods.filter((pod) => pod !== last);
  if (record.pin !== Pin.NONE && others.some(({ node }) => node === last.node)) return undefined;
  const isStandby = (
    { node, reason, createdMs, readyChangedMs, runningSinceMs }: Replica,
  ): boolean =>
    reason === "" && nodes.some(({ name, isReady }) => name === node && isReady) &&
    Math.abs(nowMs - Math.max(createdMs, readyChangedMs, runningSinceMs)) >= startLimitMs(record);
  const fails = (pod: Replica): boolean =>
    pod.revision === last.revision && !pod.isUnschedulable ||
    desired.get(record.name)?.isOrdered === true && ordinalOf(pod) < ordinalOf(last);
  return others.length === 0 || (others.some(fails) && !others.some(isStandby)) ? last : undefined;
}

/** A StatefulSet names its pods by their ordinals. */
function ordinalOf({ name }: Replica): number {
  return Number(name.slice(name.lastIndexOf("-") + 1));
}
