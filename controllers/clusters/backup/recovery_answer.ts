// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a request to restore or recover etcd, and lists its problems or planned steps. A dry
 * run gets the same result as the real request.
 *
 * @module
 */

import type { BackupHeader } from "../../../adapters/backups/format.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type EtcdRecoverySpec,
  type EtcdRecoveryStatusSpec,
  EtcdRecoveryStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import { isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { restoreAdviceOf } from "../../../resources/backup/restore_options.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { describe, hasData, isVoting, type SurveyedMachine } from "./survey.ts";
import { whyNoRestore } from "./restore_refusal.ts";
import { isQuorum } from "../../safety/etcd/quorum.ts";

/** The facts that a request is validated against. */
export interface RequestFacts {
  readonly seen: readonly SurveyedMachine[];
  readonly isBootstrapped: boolean;
  /** The last recovery that started. */
  readonly run?: EtcdRecoveryStatusSpec | undefined;
  /** Control planes that may hold data from before an earlier recovery. */
  readonly stale: readonly string[];
  /** The header of the requested backup, after verification. */
  readonly header?: BackupHeader | undefined;
  /** The warnings about pinned PersistentVolumes, by control plane. */
  readonly volumes?: ReadonlyMap<string, string> | undefined;
  /** The error from verifying the backup or from checking the backup location. */
  readonly storeError?: string | undefined;
}

/** Validates a request. `source` is the control plane whose data is saved first; empty for none. */
export function answerRequest(
  cluster: Resource<typeof Cluster>,
  request: EtcdRecoverySpec,
  facts: RequestFacts,
) {
  const holders = facts.seen.filter(hasData)
    .filter(({ id }) => request.source === "" ? !facts.stale.includes(id) : id === request.source)
    .sort((a, b) => Number((b.member?.raftIndex ?? 0n) - (a.member?.raftIndex ?? 0n)));
  const source = request.noCopy ? "" : holders[0]?.id ?? "";
  const isRunning = repeatsRun(request, facts);
  const problems = isRunning ? [] : findProblems(cluster, request, facts, holders);
  const steps = isRunning
    ? [
      `follow the restore from ${
        facts.run?.snapshot || "a member's data"
      }, which is already running`,
    ]
    : problems.length === 0
    ? listSteps(cluster, request, facts, source)
    : [];
  const findings = facts.seen.map(describe);
  return { source, answer: { request: request.request, problems, steps, findings, isRunning } };
}

/** Whether the running recovery does all that the request asks for. */
function repeatsRun(request: EtcdRecoverySpec, { run, seen }: RequestFacts): boolean {
  if (run === undefined || !isRestoring(run.phase) || request.restart) return false;
  // A recovery restores the backup that it has saved.
  const hasSameData = request.snapshot === ""
    ? run.snapshot === run.saved && ["", run.source].includes(request.source)
    : request.snapshot === run.snapshot;
  const skipsCopy = request.noCopy && run.phase === Phase.SAVING && run.source !== "";
  const leavesOutMore = seen.some(({ id, state }) =>
    state === "away" && request.without.includes(id) && !run.without.includes(id)
  );
  return hasSameData && !skipsCopy && !leavesOutMore;
}

/** Formats machine IDs for a message. */
export function idsOf(machines: readonly SurveyedMachine[]): string {
  return machines.map(({ id }) => id).join(", ");
}

/**
 * Whether the unreachable members have a quorum by themselves. A control plane that an earlier
 * recovery has left out is no member. Without a member list, every control plane counts as one.
 */
function runsWithoutReachable(seen: readonly SurveyedMachine[]): boolean {
  const away = seen.filter(({ state }) => state === "away");
  return seen.filter(isVoting).some(({ member }) => {
    const members = member?.members ?? [];
    if (members.length === 0) return isQuorum(away.length, seen.length);
    const unreachable = members.filter((id) => !seen.some((each) => each.member?.id === id));
    return isQuorum(Math.min(away.length, unreachable.length), members.length);
  });
}

function findProblems(
  { metadata }: Resource<typeof Cluster>,
  { snapshot, source, without, restart, isLatest, namesButtons }: EtcdRecoverySpec,
  { seen, isBootstrapped, storeError, run }: RequestFacts,
  holders: readonly SurveyedMachine[],
): string[] {
  const away = seen.filter(({ state }) => state === "away");
  const unexcused = away.filter(({ id }) => !without.includes(id));
  const starting = seen.filter(({ state }) => state === "starting");
  const unknownMachines = [source, ...without].filter((id) =>
    id && !seen.some((each) => each.id === id)
  );
  const hasQuorum = seen.some(isVoting);
  const advice = restoreAdviceOf({ namesButtons });
  // The client may have missed the end of its restore, or the data may be damaged again.
  const finished = run?.phase === Phase.DONE && hasQuorum && !restart ? run : undefined;
  return [
    storeError,
    whyNoRestore(seen),
    ANNOTATION_CLUSTER_LOCKED in metadata.annotations &&
    `the cluster is locked by the annotation ${ANNOTATION_CLUSTER_LOCKED}`,
    !isBootstrapped &&
    "etcd was never started on these control planes: create their machine set with a bootstrapSpec",
    unknownMachines.length > 0 &&
    `not a control plane of this cluster: ${unknownMachines.join(", ")}`,
    away.length === seen.length &&
    "no control plane answers: bring one back, or add one; if all have lost their disks, " +
      "create their machine set again with a bootstrapSpec",
    starting.length > 0 && `still starting: ${idsOf(starting)}; try again when they have started`,
    unexcused.length > 0 &&
    "unreachable control planes still have the old etcd data: reconnect them, or power them " +
      `off and ${advice.without(unexcused.map(({ id }) => id))}`,
    hasQuorum && runsWithoutReachable(seen) &&
    `etcd still runs on ${
      idsOf(away)
    }, and wiped machines would join it again: power those control planes off`,
    snapshot !== "" && snapshot === finished?.snapshot &&
    `the restore from ${snapshot} has finished, and etcd runs; to restore it once more, and lose ` +
      `what was written since, ${advice.restart}`,
    isLatest && finished?.isLatest && snapshot !== finished.snapshot &&
    `the restore of the latest backup, ${finished.snapshot}, has finished, and etcd runs; to ` +
      `restore the newer ${snapshot}, name it, or ${advice.restart}`,
    snapshot === "" && hasQuorum &&
    "etcd has its quorum and needs no recovery: replace a broken machine, or restore a backup",
    (snapshot === "" || source !== "") && holders.length === 0 &&
    (source === ""
      ? "no control plane has data: restore a backup"
      : `${source} has no etcd data to recover from`),
    snapshot === "" && !hasQuorum && holders.length > 1 && holders.some(({ member }) => !member) &&
    `cannot determine which of ${
      idsOf(holders)
    } has the newest data: choose one with ${advice.source}`,
  ].filter((problem) => typeof problem === "string");
}

function listSteps(
  { spec }: Resource<typeof Cluster>,
  { snapshot }: EtcdRecoverySpec,
  { seen, header, volumes }: RequestFacts,
  source: string,
): string[] {
  const away = seen.filter(({ state }) => state === "away");
  const wiped = seen.filter(({ state }) => state === "data" || state === "stopped");
  const then = header?.versions.kubernetes;
  return [
    source !== "" && `save the current etcd data of ${source} as a backup, and verify it`,
    wiped.length > 0 &&
    `wipe the volume of etcd (EPHEMERAL, unless it has its own) and reboot: ${idsOf(wiped)}; ` +
      "their pods stop without a drain, and so does DNS if CoreDNS runs only there; " +
      "EPHEMERAL is /var, which also holds local volumes and Longhorn's replicas",
    ...new Set([...wiped, ...away].map(({ id }) => volumes?.get(id))),
    header === undefined
      ? "start etcd from that backup; writes that this member had not received are lost"
      : `start etcd from ${snapshot} (verified); all data written after ` +
        `${new Date(header.createdMs).toISOString()} is lost` +
        (!then || then === spec.kubernetesVersion
          ? ""
          : `; the backup is from Kubernetes ${then}, not ${spec.kubernetesVersion}`),
    "restart the kubelets of the workers, and wait for the other control planes to join",
    away.length > 0 &&
    `wipe the etcd volume of the unreachable control planes when they reconnect: ${idsOf(away)}`,
  ].filter((step) => typeof step === "string");
}
