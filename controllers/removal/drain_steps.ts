// SPDX-License-Identifier: AGPL-3.0-or-later

/** The first steps of a removal: cordon and drain the node. The removal proceeds on timeout. @module */

import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { RemovalReason } from "../../resources/reasons/removal.ts";
import { drainVerdict, podNames, remainingPods } from "../drain/drain.ts";
import { DONE, type Outcome, type Situation } from "./step.ts";

/** The drain is skipped when the Kubernetes API does not answer within this time. */
const KUBERNETES_TIMEOUT_MS = 60_000;

const EVICTION_INTERVAL_MS = 3_000;

/** Whether a drain is useful: the machine runs, and its cluster continues without it. */
function canDrain({ facts, removal, progress }: Situation): boolean {
  // Evictions need no Talos session, so a started drain continues if the session breaks.
  const isRunning = facts.stage === Stage.MACHINE_STAGE_RUNNING ||
    facts.stage === undefined && progress.drainingPods.length > 0;
  return !removal.isForced && !removal.isClusterLeaving && facts.isConnected && isRunning &&
    removal.node?.isShared !== true && progress.resetInBoot === undefined;
}

/** Cordons the node. */
export function cordonStep(situation: Situation): Outcome {
  const { removal: { node }, elapsedMs } = situation;
  if (node === undefined || !canDrain(situation) || elapsedMs > KUBERNETES_TIMEOUT_MS) return DONE;
  return {
    kind: "act",
    action: { kind: "cordon", node },
    waiting: RemovalReason.DrainingNode(`cordoning node "${node.name}"`),
    endsStep: true,
  };
}

/** Evicts the pods that were on the node when the drain began. */
export function drainStep(situation: Situation): Outcome {
  const { removal: { node, pods, drain }, progress: { drainingPods }, elapsedMs } = situation;
  if (node === undefined || !canDrain(situation)) return DONE;
  if (drainVerdict(drain, elapsedMs) === "proceed") return DONE;
  const isFirst = drainingPods.length === 0;
  if (pods === undefined) {
    if (isFirst && elapsedMs > KUBERNETES_TIMEOUT_MS) return DONE;
    return {
      kind: "wait",
      waiting: RemovalReason.DrainingNode(`listing the pods of node "${node.name}"`),
    };
  }
  const remaining = isFirst ? pods : remainingPods(pods, drainingPods);
  if (remaining.length === 0) return DONE;
  const waiting = RemovalReason.DrainingNode(
    `draining node "${node.name}": evicting ${podNames(remaining)}`,
  );
  if (isFirst) {
    return { kind: "record", waiting, progress: { drainingPods: pods.map(({ uid }) => uid) } };
  }
  return {
    kind: "act",
    action: { kind: "evict", node, pods: remaining },
    waiting,
    retryAfterMs: EVICTION_INTERVAL_MS,
  };
}
