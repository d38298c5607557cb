// SPDX-License-Identifier: AGPL-3.0-or-later

/** One round of a machine's drain, as a change of its record. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import {
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import type { NodeDrain } from "../../../proto/gen/batuta/drain_pb.ts";
import type { Settings } from "../../../resources/cluster/settings.ts";
import { drainRequestOf, findReplicaWait, needsUncordon } from "../drain/decision.ts";
import { type DrainPort, drainRound, type NodeReference, setCordoned } from "./drain.ts";
import { blockerOf, type Changes, type DrainRules, enter } from "./procedure_facts.ts";

interface DrainedNode {
  readonly node: NodeReference;
  readonly settings: Settings;
  readonly waitsForReplicas: boolean;
  readonly replicas: NodeDrain | undefined;
}

export async function drainNode(
  { kubernetes, clock }: { readonly kubernetes: DrainPort; readonly clock: Pick<Clock, "nowMs"> },
  { record, drain }: {
    readonly record: MachineDisruptionSpec;
    readonly drain: DrainRules | undefined;
  },
  { node, settings, waitsForReplicas, replicas }: DrainedNode,
  signal: AbortSignal,
): Promise<Changes> {
  const id = drainRequestOf(record);
  const wait = waitsForReplicas && !record.isBroken ? findReplicaWait(replicas, id) : undefined;
  if (wait !== undefined && needsUncordon(replicas, id) && !drain?.keepsCordon) {
    // `cordoned` stays set, because the next round cordons the node again.
    const mayBeCordoned = record.hasListedPods || record.blockerCode !== wait.code;
    if (record.cordoned && mayBeCordoned) await setCordoned(kubernetes, node, false, signal);
    return { pods: [], hasListedPods: false, ...blockerOf(wait) };
  }
  const { isStrict = true, onlyEvicts = false, endsOnTimeout = false } = drain ?? {};
  // A shutdown also ends the pods that the drain leaves.
  const owners = new Set(record.owners);
  const listLeavingPods: DrainPort["listLeavingPods"] = async (...request) => {
    const present = await kubernetes.listLeavingPods(...request);
    for (const { controller } of present) if (controller !== "") owners.add(controller);
    return present.filter((pod) => !(onlyEvicts && pod.isTerminating));
  };
  const accepted = replicas?.request === id ? replicas.acceptedPods : [];
  const evict: DrainPort["evict"] = (target, pod, options) =>
    kubernetes.evict(target, pod, {
      ...options,
      ...accepted.includes(pod.uid) && { ignoresBudgets: true },
    });
  const { pods, isDone, blocker } = await drainRound({ ...kubernetes, listLeavingPods, evict }, {
    node,
    isStrict,
    endsOnTimeout,
    isOnlyNode: record.isOnlyNode,
    wait,
    podSelector: settings.drainPodSelector,
    pods: record.hasListedPods ? record.pods : undefined,
    nowMs: clock.nowMs(),
  }, signal);
  const changes = isDone
    ? { ...enter(Step.READY, clock.nowMs()), isDrained: true }
    : { pods: [...pods], hasListedPods: true, ...blockerOf(blocker) };
  return { ...changes, owners: [...owners] };
}
