// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides the next step in the restart of one node's system pods. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { listenedMs, type Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { PodRestart } from "../../../proto/gen/batuta/rotation_pb.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import type { Baseline } from "../../rollout/gate/preflight.ts";
import type { Verdict } from "../../rollout/gate/stabilization.ts";
import { describeOpen, hasFailed, isOpen, reopen } from "../../safety/probes/results.ts";
import { listRestarts, replicasOf, type SystemPod } from "./system_pods.ts";

/** A member of the cluster that has a Node. */
export interface RestartMember {
  readonly node: string;
  readonly isReady: boolean;
  readonly isLocked: boolean;
}

/** What was just read for a restart. */
export interface RestartFacts extends Moment {
  /** The system pods of the node, or of the Deployment's namespace. */
  readonly pods: readonly SystemPod[];
  /** The health of the machine before the restart. */
  readonly baseline?: Baseline;
  /** The verdict of the health gate, once all pods are replaced. */
  readonly verdict?: Verdict;
}

/** The next step. */
export interface RestartStep {
  /** Absent when the restart is complete. */
  readonly restart?: PodRestart;
  readonly waiting?: Reason;
  readonly evict?: SystemPod;
  readonly runsProbes?: boolean;
}

/** After this time a workload that has created no replacement needs none, in ms. */
const REPLACEMENT_MS = 60_000;
/** A kubelet reconnects its watch of `ca.crt` within this time. Until then, pods get the old one. */
const KUBELET_CACHE_MS = 60_000;
/** After this time without progress, a restart needs an operator, in ms. */
const STALLED_MS = 5 * 60_000;

/**
 * The restart that has begun, or the next one. A machine that is down holds no other back. A locked
 * one holds back the Deployments, because its pods still use their old addresses.
 */
export function selectRestart(
  restarts: readonly PodRestart[],
  members: ReadonlyMap<string, RestartMember>,
): PodRestart | undefined {
  const rankOf = ({ machine, since, isDaemon }: PodRestart): number => {
    const { isReady, isLocked = false } = members.get(machine) ?? {};
    return since ? 0 : !isReady ? 5 : (isDaemon ? 1 : 3) + Number(isLocked);
  };
  return restarts.filter(({ machine }) => members.has(machine)).sort((a, b) =>
    rankOf(a) - rankOf(b)
  )[0];
}

/** Replaces one pod at a time, and then waits for the health gate and the probes. */
export function planRestart(restart: PodRestart, facts: RestartFacts): RestartStep {
  const { pods, baseline, verdict, nowMs } = facts;
  const { node, machine, probes, since, pods: [outdated, ...rest] } = restart;
  const elapsedMs = since === undefined ? 0 : listenedMs(facts, instantMs(since));
  const { PodRestartStalled, CARotationInProgress } = OperationReason;
  const wait = (text: string): RestartStep => ({
    restart,
    waiting: (elapsedMs > STALLED_MS ? PodRestartStalled : CARotationInProgress)(
      `restarting the system pods of ${node}: ${text}`,
    ),
  });
  const advance = (changes: Partial<PodRestart>): RestartStep => ({
    restart: { ...restart, ...changes, since: timestampFromMs(nowMs) },
  });
  if (since === undefined) {
    if (!baseline?.isSettled) return wait("the machine's health is being checked");
    const tolerated = baseline.findings.filter(({ isInconclusive }) => !isInconclusive).map((
      { check },
    ) => check);
    return advance({ tolerated, baseline: baseline.outcomes });
  }
  if (outdated !== undefined) {
    const name = `${outdated.namespace}/${outdated.name}`;
    const old = pods.find(({ uid }) => uid === outdated.uid);
    if (old) return { ...wait(`${name} is stopping`), ...!old.isTerminating && { evict: old } };
    const replicas = replicasOf(pods, { ...restart, ...outdated });
    const ready = replicas.filter(({ isReady }) => isReady).length;
    // A pod that the switch made unready should recover, but one that failed before need not.
    const needed = elapsedMs > REPLACEMENT_MS
      ? Math.min(outdated.ready, replicas.length)
      : Math.max(outdated.ready, 1);
    return ready >= needed
      ? advance({ pods: rest })
      : wait(`the replacement of ${name} is not ready`);
  }
  if (
    probes.some(hasFailed) && restart.isDaemon && !restart.isRepeated &&
    elapsedMs > KUBELET_CACHE_MS
  ) {
    const [again] = listRestarts(
      pods.filter(({ isDaemon }) => isDaemon),
      new Map([[node, machine]]),
    );
    return advance({ pods: again?.pods ?? [], probes: probes.map(reopen), isRepeated: true });
  }
  if (probes.some(isOpen)) return { ...wait(describeOpen(probes)), runsProbes: true };
  return verdict?.isPassed ? {} : wait(verdict?.reason ?? "the machine has not been checked yet");
}
