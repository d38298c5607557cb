// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Backs up the server's own state: on schedule, on request, and soon after it has created a key that
 * exists nowhere else.
 *
 * Like the status of etcd backups, this status is not persisted, but read from the backup location.
 * Without a schedule and a request, the location is never used.
 *
 * @module
 */

import { durationFromMs, timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Archive, FindArchive } from "../../../adapters/backups/archive.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, every, type FactsOf, first } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, writtenMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupEncryption } from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus, NO_STORE } from "../../../resources/backup/backup_store.ts";
import {
  SERVER_BACKUP_ID,
  ServerBackupRequest,
  ServerBackupStatus,
} from "../../../resources/backup/server_backup.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { KMSRootKey } from "../../../resources/encryption/kms.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { BUCKET, BUCKET_WRITTEN_MS } from "./backup_target.ts";
import type { Retention } from "./retention.ts";
import {
  dueMs,
  isCorrected,
  isFromFuture,
  PRESERVED,
  preservedUntilMs,
  removeExpired,
  retryMs,
} from "./schedule.ts";

/** Writes the backups of this server. */
export interface ServerBackupPort {
  /** Absent without a schedule. */
  readonly intervalMs: number | undefined;
  readonly findArchive: FindArchive;
  /** The folder of this server in a backup location. */
  readonly folder: string;
  /** Resolves after the stored backup was opened and each of its resources was read. */
  save(archive: Archive, signal: AbortSignal, isScheduled: boolean): ReturnType<Archive["save"]>;
  isOnStateDisk(archive: Archive): Promise<boolean>;
}

interface Ports {
  readonly clock: Clock;
  readonly retention: Retention;
  readonly serverBackup: ServerBackupPort;
}

const INPUTS = {
  bucket: BUCKET,
  bucketWrittenMs: BUCKET_WRITTEN_MS,
  current: first(every(ServerBackupStatus)),
  asked: first(every(ServerBackupRequest)),
  preserved: PRESERVED,
  keysWrittenMs: derived(
    { cas: every(ClusterSecret), backups: every(EtcdBackupEncryption), disks: every(KMSRootKey) },
    ({ cas, backups, disks }) =>
      [...cas, ...backups, ...disks]
        .reduce((last, { metadata }) => Math.max(last, writtenMs(metadata)), 0),
  ),
};

interface Facts extends FactsOf<typeof INPUTS> {
  readonly nowMs: number;
  readonly location: string;
  readonly intervalMs: number | undefined;
}

const TRANSFER_MS = 3_600_000;
/** The keys of a new cluster are written one after another. */
const SETTLE_MS = 10_000;
/** Many new clusters must not push all older backups out of the retention. */
const MINIMUM_GAP_MS = 5 * 60_000;

export function serverBackupStatusController(ports: Ports): Controller {
  const { clock, serverBackup: { findArchive, folder, intervalMs } } = ports;
  return defineController({
    name: "backup.ServerBackupStatusController",
    actsWhileReadOnly: true,
    primary: EtcdBackupStoreStatus,
    inputs: INPUTS,
    output: ServerBackupStatus,
    outputId: () => SERVER_BACKUP_ID,
    actTimeoutMs: TRANSFER_MS + 60_000,
    gather: (_store, _reader, { inputs }) => {
      const place = findArchive(inputs.bucket)?.place;
      const location = place === undefined ? "" : `${place}/${folder}`;
      return Promise.resolve({ nowMs: clock.nowMs(), location, intervalMs });
    },
    plan: (_store, facts) => planServerBackup(facts),
    act: async (_store, action, { facts, signal: stop }) => {
      // Ends before the engine's timeout, so that the status gets the error.
      const signal = AbortSignal.any([stop, AbortSignal.timeout(TRANSFER_MS)]);
      try {
        const archive = findArchive(facts.bucket);
        if (archive === undefined) throw new CodedError("failedPrecondition", NO_STORE);
        if (action === "list") return await findLast(ports, archive, facts.nowMs, signal);
        const isScheduled = facts.current?.spec.isScheduled === true;
        const { name, createdMs } = await ports.serverBackup.save(archive, signal, isScheduled);
        const warning = await removeExpired(ports, archive, { uuid: folder, createdMs }, signal, {
          untilMs: preservedUntilMs(facts.preserved),
        });
        // The backup counts even if the location's listing fails or lags behind.
        const listed = await findLast(ports, archive, createdMs, signal).catch(() => undefined);
        return { ...listed, lastBackup: name, lastBackupTime: timestampFromMs(createdMs), warning };
      } catch (error) {
        return { error: formatError(error), lastBackupAttempt: timestampFromMs(clock.nowMs()) };
      }
    },
  });
}

/** The action `list` reads the last backup from the location. */
export function planServerBackup(
  { current, asked, bucketWrittenMs, keysWrittenMs, nowMs, location, intervalMs }: Omit<
    Facts,
    "preserved"
  >,
): Plan<typeof ServerBackupStatus, "list" | "backUp"> {
  if (current?.spec.isRunning) {
    const spec = { ...current.spec, isRunning: false, error: "" };
    return { kind: "write", spec, action: "backUp", retryAfterMs: 0 };
  }
  if (current?.spec.location !== location || isFromFuture(current.spec, nowMs)) {
    const spec = { location, request: current?.spec.request ?? "" };
    if (intervalMs === undefined) return { kind: "write", spec, retryAfterMs: 0 };
    const interval = durationFromMs(intervalMs);
    return { kind: "write", spec: { ...spec, interval }, action: "list", retryAfterMs: 0 };
  }
  const { spec } = current;
  const request = asked?.spec.request ?? spec.request;
  const begin = {
    kind: "write",
    spec: {
      ...spec,
      request,
      isScheduled: request === spec.request,
      isRunning: true,
      lastBackupAttempt: timestampFromMs(nowMs),
    },
    retryAfterMs: 0,
  } as const;
  if (request !== spec.request) return begin;
  if (intervalMs === undefined) return { kind: "write", spec };
  const lastMs = instantMs(spec.lastBackupTime);
  const forKeysMs = keysWrittenMs > lastMs
    ? Math.max(keysWrittenMs + SETTLE_MS, lastMs + MINIMUM_GAP_MS)
    : Infinity;
  const nextMs = spec.error === ""
    ? Math.min(dueMs(SERVER_BACKUP_ID, spec, intervalMs), forKeysMs)
    : retryMs(spec, intervalMs);
  if (nextMs <= nowMs || spec.error !== "" && isCorrected(spec, bucketWrittenMs, nowMs)) {
    return begin;
  }
  const failure = spec.error === "" ? {} : { waiting: BackupReason.ServerBackupFailed(spec.error) };
  return { kind: "write", spec, retryAfterMs: nextMs - nowMs, ...failure };
}

/** Describes the newest backup. One that is dated after `untilMs` comes from a wrong clock. */
async function findLast(
  { serverBackup }: Ports,
  archive: Archive,
  untilMs: number,
  signal: AbortSignal,
) {
  const all = await archive.list(serverBackup.folder, signal);
  const last = all.find(({ createdMs }) => createdMs <= untilMs);
  return last && {
    lastBackup: last.name,
    lastBackupTime: timestampFromMs(last.createdMs),
    size: BigInt(last.sizeBytes),
    isOnStateDisk: await serverBackup.isOnStateDisk(archive),
  };
}
