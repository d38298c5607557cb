// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Backs up a cluster's etcd on schedule or on request.
 *
 * The status is not persisted: after a server start or a change of the backup location, the time of
 * the last backup is read from the location. Expired backups are deleted only right after a new
 * backup was verified.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { StoredBackup } from "../../../adapters/backups/archive.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { listenedMs, type Moment, momentOf } from "../../../lib/base/listening.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupStatusSpec_Status as Status } from "../../../proto/gen/omni/specs_pb.ts";
import {
  backupIntervalMs,
  EtcdBackupStatus,
  EtcdManualBackup,
  whyScheduleIsOff,
} from "../../../resources/backup/etcd_backups.ts";
import {
  EtcdRecoveryStatus,
  isRecovering,
  markSafetyCopies,
} from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ANNOTATION_BACKUP_REQUEST, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import type { Retention } from "./retention.ts";
import {
  DEFAULT_INTERVAL,
  dueMs,
  FIRST_RETRY_MS,
  followsDefault,
  isCorrected,
  isFromFuture,
  PRESERVED,
  preservedUntilMs,
  removeExpired,
  retryMs,
} from "./schedule.ts";
import {
  BACKUP_TARGET,
  type BackupPorts,
  BUCKET_WRITTEN_MS,
  FIRST_BACKUP,
  openBackupTarget,
  saveMember,
  TRANSFER_MS,
} from "./backup_target.ts";
import {
  describe,
  hasData,
  isVoting,
  type ListedMachine,
  listMachines,
  MACHINE_SOURCES,
  type ReachableMachine,
  survey,
  type SurveyedMachine,
} from "./survey.ts";

/** How long etcd may take to start after the bootstrap, with the pull of its image, in ms. */
const ETCD_START_MS = 10 * 60_000;
/** How long machines may take to reconnect to a server that has started, in ms. */
const RECONNECT_MS = 5 * 60_000;

const INPUTS = {
  backupTarget: BACKUP_TARGET,
  bucketWrittenMs: BUCKET_WRITTEN_MS,
  current: one(EtcdBackupStatus),
  manual: one(EtcdManualBackup),
  bootstrap: one(ClusterBootstrapStatus),
  recovery: one(EtcdRecoveryStatus),
  firstBackup: FIRST_BACKUP,
  sources: MACHINE_SOURCES,
  serverInterval: DEFAULT_INTERVAL,
  preserved: PRESERVED,
};

interface BackupFacts extends FactsOf<typeof INPUTS>, Moment {
  /** Identifies the backup location; empty if none is configured. */
  readonly place: string;
  /** The control planes; read only while a backup runs. */
  readonly controlPlanes: readonly ListedMachine[];
}

type Ports = BackupPorts & { readonly retention: Retention };

export function etcdBackupStatusController(ports: Ports): Controller {
  return defineController({
    name: "backup.EtcdBackupStatusController",
    actsWhileReadOnly: true,
    primary: Cluster,
    inputs: INPUTS,
    output: EtcdBackupStatus,
    concurrency: 8,
    actTimeoutMs: TRANSFER_MS,
    gather: async ({ metadata }, reader, { inputs: { backupTarget, current } }) => ({
      ...momentOf(ports.clock),
      place: (backupTarget && ports.findArchive(backupTarget.bucket)?.place) ?? "",
      controlPlanes: current?.spec.status === Status.Running
        ? await listMachines(metadata.id, "controlPlanes", reader)
        : [],
    }),
    plan: planEtcdBackupStatus,
    act: async (cluster, action, { facts, signal }) => {
      try {
        return await (action === "list"
          ? findLast(ports, facts, signal)
          : backUp(ports, cluster, facts, signal));
      } catch (error) {
        return failureOf(ports, error);
      }
    },
  });
}

function planEtcdBackupStatus(
  cluster: Resource<typeof Cluster>,
  facts: BackupFacts,
): Plan<typeof EtcdBackupStatus, "list" | "backUp"> {
  const { backupTarget, current, manual, bootstrap, recovery, serverInterval, place, nowMs } =
    facts;
  const off = whyScheduleIsOff(cluster.spec);
  const warning = off === undefined ? undefined : BackupReason.EtcdBackupScheduleDisabled(off);
  if (backupTarget === undefined) {
    return warning ? wait(warning) : { kind: "destroy", reason: "no backup was asked for" };
  }
  const annotations = current?.metadata.annotations ?? {};
  const write = {
    kind: "write",
    labels: { [LABEL_CLUSTER]: cluster.metadata.id },
    annotations,
  } as const;
  if (current?.spec.status === Status.Running) {
    const spec = { ...current.spec, status: Status.Ok, error: "" };
    return { ...write, spec, action: "backUp", retryAfterMs: 0 };
  }
  const inherited = serverInterval && place !== "" && followsDefault(cluster)
    ? { defaultInterval: serverInterval }
    : {};
  if (current?.spec.location !== place || isFromFuture(current.spec, nowMs)) {
    return { ...write, spec: { location: place, ...inherited }, action: "list", retryAfterMs: 0 };
  }
  const { defaultInterval: _, ...stored } = current.spec;
  const spec = { ...stored, ...inherited };
  const begin = (isScheduled: boolean) => ({
    ...write,
    spec: {
      ...spec,
      status: Status.Running,
      lastBackupAttempt: timestampFromMs(nowMs),
      isScheduled,
    },
    retryAfterMs: 0,
  });
  const request = manual?.metadata.phase === "running" &&
    String(writtenMs(manual.metadata));
  if (request && request !== annotations[ANNOTATION_BACKUP_REQUEST]) {
    return {
      ...begin(false),
      annotations: { ...annotations, [ANNOTATION_BACKUP_REQUEST]: request },
    };
  }
  const intervalMs = backupIntervalMs(cluster.spec, spec);
  if (warning !== undefined) return { ...write, spec, waiting: warning };
  if (intervalMs < 1000) return { ...write, spec };
  const waiting = ClusterReason.WaitingForDependency("etcd to answer before the next backup");
  if (!bootstrap?.spec.bootstrapped || isRecovering(recovery)) return { ...write, spec, waiting };
  const isPostponed = spec.status === Status.Unknown && spec.lastBackupAttempt !== undefined;
  const earliestMs = isPostponed
    ? instantMs(spec.lastBackupAttempt) + Math.min(intervalMs, FIRST_RETRY_MS)
    : spec.status === Status.Error
    ? retryMs(spec, intervalMs)
    : 0;
  // A new location gets its first backup at once, even if the earlier one has a recent backup.
  const isUnused = spec.status === Status.Unknown && !isPostponed;
  const regularMs = isUnused ? 0 : dueMs(cluster.metadata.id, spec, intervalMs);
  const retryAfterMs = Math.max(regularMs, earliestMs) - nowMs;
  const mayWork = spec.status === Status.Error && isCorrected(spec, facts.bucketWrittenMs, nowMs);
  if (retryAfterMs <= 0 || mayWork) return begin(true);
  if (isPostponed) return { ...write, spec, retryAfterMs, waiting };
  return {
    ...write,
    spec,
    retryAfterMs,
    ...(spec.error ? { waiting: BackupReason.EtcdBackupFailed(spec.error) } : {}),
  };
}

async function findLast(
  ports: Ports,
  { backupTarget, recovery, nowMs }: BackupFacts,
  signal: AbortSignal,
) {
  const [archive, { uuid }] = openBackupTarget(ports, backupTarget);
  // Ignore backups dated in the future, so that they do not postpone the next backup.
  const timeOfLast = (backups: readonly StoredBackup[]) => {
    const last = markSafetyCopies(backups, recovery)
      .find(({ createdMs, isSafetyCopy }) => createdMs <= nowMs && !isSafetyCopy);
    return last && timestampFromMs(last.createdMs);
  };
  // The folder that a bucket has replaced still has backups that can be restored.
  const findEarlier = async () =>
    archive.kind === "s3"
      ? timeOfLast((await archive.listRestorable(uuid, signal)).backups)
      : undefined;
  try {
    const time = timeOfLast(await archive.list(uuid, signal));
    return time
      ? { status: Status.Ok, lastBackupTime: time, lastBackupAttempt: time }
      : { lastBackupTime: await findEarlier() };
  } catch (error) {
    return { ...failureOf(ports, error), lastBackupTime: await findEarlier() };
  }
}

/** Clients read the outcome from the status, and the schedule says when to try again. */
function failureOf({ clock }: Ports, error: unknown) {
  const lastBackupAttempt = timestampFromMs(clock.nowMs());
  return { status: Status.Error, error: formatError(error), lastBackupAttempt };
}

/**
 * Whether a scheduled backup comes too early: Talos answers the bootstrap before etcd runs, and a
 * server finds overdue backups before its machines have reconnected.
 */
function mayPostpone(facts: BackupFacts, seen: readonly SurveyedMachine[]): boolean {
  const { bootstrap, current, nowMs } = facts;
  if (!current?.spec.isScheduled) return false;
  const isStarting = current.spec.lastBackupTime === undefined && bootstrap !== undefined &&
    Math.abs(nowMs - writtenMs(bootstrap.metadata)) < ETCD_START_MS;
  return isStarting ||
    seen.some(({ state }) => state === "away") && listenedMs(facts, 0) < RECONNECT_MS;
}

async function backUp(
  ports: Ports,
  cluster: Resource<typeof Cluster>,
  facts: BackupFacts,
  signal: AbortSignal,
) {
  const [archive, { uuid }] = openBackupTarget(ports, facts.backupTarget);
  const sources = await findSources(ports, facts, signal);
  if (sources === undefined) return { status: Status.Unknown };
  const kind = { isScheduled: facts.current?.spec.isScheduled === true };
  const failures: unknown[] = [];
  for (const source of sources) {
    const saved = await saveMember(ports, cluster, facts.backupTarget, source, signal, kind)
      .catch((error) => void failures.push(error));
    if (saved === undefined) continue;
    const lastBackupTime = timestampFromMs(saved.createdMs);
    const names = [facts.firstBackup, facts.recovery?.spec.snapshot, facts.recovery?.spec.saved];
    const kept = {
      names,
      untilMs: preservedUntilMs(facts.preserved, uuid),
      recovery: facts.recovery,
    };
    const error = await removeExpired(ports, archive, { ...saved, uuid }, signal, kept);
    return { lastBackupTime, error };
  }
  throw failures[0];
}

/** The best etcd member to back up from, and one fallback; `undefined` if the backup is postponed. */
async function findSources(
  { etcdDisk }: Ports,
  facts: BackupFacts,
  signal: AbortSignal,
): Promise<ReachableMachine[] | undefined> {
  const { controlPlanes, recovery } = facts;
  if (isRecovering(recovery)) {
    throw new CodedError("unavailable", "Cannot back up etcd: it is being restored");
  }
  const seen = await survey(
    etcdDisk,
    controlPlanes.filter(({ id }) => !recovery?.spec.stale.includes(id)),
    signal,
  );
  const sources = inOrderOfSources(seen.filter(hasData).filter(isVoting)).filter(({ doubt }) =>
    !doubt
  );
  if (sources.length > 0) return sources.slice(0, 2);
  if (mayPostpone(facts, seen)) return undefined;
  const why = seen.map(describe).join("; ") || "the cluster has no control plane";
  const lack = seen.some(isVoting) ? "" : "no member has a quorum: ";
  throw new CodedError("unavailable", `Cannot back up etcd: ${lack}${why}`);
}

/** Followers come before the leader. A corrupt member is a source only if there is no other. */
export function inOrderOfSources<T extends Pick<ReachableMachine, "member">>(
  all: readonly T[],
): T[] {
  const intact = all.filter(({ member }) => !member?.mayBeCorrupt);
  const rank = ({ member }: T): number => Number(member?.id === member?.leader);
  return (intact.length > 0 ? intact : all).toSorted((a, b) => rank(a) - rank(b));
}
