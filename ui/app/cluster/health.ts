// SPDX-License-Identifier: AGPL-3.0-or-later

/** Summarizes the health of a cluster as a status word and a badge color. @module */

import { SHOW_WAIT_AFTER_MS } from "../../../lib/base/reason.ts";
import { wordsOf } from "../../../lib/base/words.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { EtcdRecoveryStatusSpec_Phase as RestorePhase } from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  type ClusterStatusSpec,
  ClusterStatusSpec_Phase as Phase,
  type Machines,
  type OngoingTaskSpec,
} from "../../../proto/gen/omni/specs_pb.ts";
import { type EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import type { MachineRow, MachineState } from "../../core/fleet/row.ts";
import { count } from "../../core/text/format.ts";
import { isPlannedDowntime } from "./planned_downtime.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { sortedBy } from "../../core/text/order.ts";
import { describePhase, toneOfPhase } from "../progress/phases.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";

/** The color and text of a status badge. */
export interface Health {
  readonly tone: MachineState;
  readonly word: string;
}

/** An operation that is in progress in a cluster. */
export interface Activity extends Health {
  readonly text: string;
}

/** A cluster that is ready while a patch or a reboot is rolled out. */
export const ROLLING_OUT: Activity = { tone: "changing", word: "rolling out", text: "" };

const LOST = "no machine is connected to the server; the workloads may still be running";

const WORDS = {
  talosUpgrade: "upgrading Talos",
  kubernetesUpgrade: "upgrading Kubernetes",
  secretsRotation: "rotating",
};

/**
 * Converts tasks to activities. Machine upgrades are skipped: the cluster's upgrade covers them.
 */
export function activitiesOf(tasks: Iterable<{ readonly spec: OngoingTaskSpec }>): Activity[] {
  // When both versions change, Kubernetes waits for Talos.
  return sortedBy([...tasks], ({ spec }) => Number(spec.details.case === "kubernetesUpgrade"))
    .flatMap(({ spec: { details } }): Activity[] => {
      if (details.case === undefined || details.case === "machineUpgrade") return [];
      if (details.case === "destroy") {
        return [{ tone: "changing", word: "removing", text: details.value.phase }];
      }
      const { error, status, step } = details.value;
      return [{
        tone: error === "" ? "changing" : "attention",
        word: WORDS[details.case],
        text: error || [status, step].filter(Boolean).join(": "),
      }];
    });
}

/** A restore, including the first minute after it, in which the Kubernetes API starts. */
export function restoreActivities(
  restore: Resource<typeof EtcdRecoveryStatus> | undefined,
  status: ClusterStatusSpec | undefined,
  nowMs: number,
): Activity[] {
  const isStarting = restore?.spec.phase === RestorePhase.DONE && status?.ready === false &&
    nowMs - writtenMs(restore.metadata) < SHOW_WAIT_AFTER_MS;
  return isStarting || isRestoring(restore?.spec.phase)
    ? [{ tone: "changing", word: "restoring", text: "" }]
    : [];
}

/** A cluster's open problems that need a person or are an outage, the most urgent first. */
export function listClusterProblems(all: readonly Obstacle[], id: string): Obstacle[] {
  return all.filter(({ clusters, needsPerson, isOutage, isFault }) =>
    (needsPerson || isOutage && isFault) && clusters.includes(id)
  );
}

/** A cluster with a problem never looks healthy or merely busy. */
export function withProblem(
  health: ReturnType<typeof healthOf>,
  problems: readonly Pick<Obstacle, "code" | "reason" | "needsPerson">[],
): ReturnType<typeof healthOf> {
  // Only the problems of its removals matter to a cluster that is being deleted.
  const isDeletion = health.word === "removing";
  const problem = problems.find(({ code }) => !isDeletion || code in RemovalReason);
  if (problem === undefined) return health;
  if (health.tone === "attention" || health.tone === "offline") return health;
  const lesser = isDeletion ? "removal blocked" : "not ready";
  const word = problem.needsPerson ? "action required" : lesser;
  return { tone: "attention", word, text: problem.reason };
}

/**
 * The badge on a cluster's page. A paused or failed rollout gives its state to a cluster that has no
 * other problem. A blocked rollout is only the consequence of a problem.
 */
export function badgeOf(
  own: ReturnType<typeof healthOf>,
  operations: readonly Pick<Operation, "kind" | "phase" | "obstacle">[],
  problems: readonly Pick<Obstacle, "code" | "reason" | "needsPerson">[],
  status: ClusterStatusSpec | undefined,
): Health {
  const rollouts = operations.filter(({ kind, phase }) => isRollout(kind) && phase !== "watching");
  const isRollingOut = own.tone === "running" && rollouts.length > 0;
  const health = withProblem(isRollingOut ? ROLLING_OUT : own, problems);
  const { phase, obstacle } = rollouts.find((each) => each.obstacle) ?? {};
  const isReachable = status?.kubernetesAPIReady && status.machines?.connected !== 0;
  const isCause = phase !== "blocked" &&
    problems.every(({ code }) => code === obstacle?.code);
  return phase && isReachable && (isCause || health.tone !== "attention")
    ? { tone: toneOfPhase(phase), word: describePhase(phase) }
    : health;
}

/**
 * Returns the cluster's health. `text` describes the current operation or problem, and is empty for
 * a healthy, idle cluster.
 */
export function healthOf(
  status: ClusterStatusSpec | undefined,
  activities: readonly Activity[],
  members: readonly (Pick<MachineRow, "state" | "sinceMs"> & { isOutOfService?: boolean })[],
  nowMs = Date.now(),
): Health & { readonly text: string } {
  const activity = activities.find(({ tone }) => tone === "attention") ?? activities[0];
  if (activity !== undefined) return activity;
  if (status === undefined) return { tone: "changing", word: "new", text: "" };
  const others = members.filter(({ state }) => state !== "running");
  const isOnlyOut = others.length > 0 && status.kubernetesAPIReady &&
    others.every(({ state, isOutOfService }) => isOutOfService && state === "changing");
  if (isOnlyOut && status.phase === Phase.RUNNING) {
    const text = `${count(others.length, "machine")} out of service`;
    return { tone: "changing", word: "running", text };
  }
  if (status.ready) return { tone: "running", word: "running", text: "" };
  const { total = 0, healthy = 0, connected = 0, requested = 0 } = status.machines ?? {};
  const text = [
    total < requested && `${count(requested - total, "machine")} missing`,
    connected < total && `${count(total - connected, "machine")} not connected`,
    healthy < connected && `${count(connected - healthy, "machine")} not ready`,
    !status.kubernetesAPIReady && "the Kubernetes API is unreachable",
  ].filter(Boolean).join("; ");
  if (total + requested === 0) return { tone: "offline", word: "no machines", text: "" };
  if (status.phase === Phase.SCALING_UP && healthy === 0) {
    return { tone: "changing", word: "creating", text };
  }
  const isPlanned = isPlannedDowntime(members.filter(({ isOutOfService }) => !isOutOfService));
  if (total > 0 && connected === 0 && !isPlanned) {
    return { tone: "attention", word: "unreachable", text: LOST };
  }
  if (status.phase !== Phase.RUNNING) {
    return { tone: "changing", word: wordsOf(Phase[status.phase]), text };
  }
  if (isPlanned) return { tone: "changing", word: "changing", text };
  // The Kubernetes API answers some seconds after the control planes have become ready.
  const isStarting = healthy === total && requested <= total &&
    members.some(({ sinceMs }) => nowMs - sinceMs < SHOW_WAIT_AFTER_MS);
  if (text !== "" && isStarting) return { tone: "changing", word: "starting", text };
  if (text !== "") return { tone: "attention", word: "not ready", text };
  const part = status.controlplaneReady ? "a worker machine set" : "the control plane";
  return { tone: "changing", word: "not ready", text: `${part} is not ready yet` };
}

/** Formats "N of M": healthy machines out of all existing or requested machines. */
export function formatHealthyCount(machines: Machines | undefined): string {
  const { healthy = 0, total = 0, requested = 0 } = machines ?? {};
  return `${healthy} of ${Math.max(total, requested)}`;
}
