// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when a backup is due, and deletes expired ones: for clusters and for the server. @module */

import { createHash } from "node:crypto";
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import type { Archive } from "../../../adapters/backups/archive.ts";
import { type Clock, earliestMs } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { derived, every, first, type Found, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { whyScheduleIsOff } from "../../../resources/backup/etcd_backups.ts";
import {
  type EtcdRecoveryStatus,
  markSafetyCopies,
} from "../../../resources/backup/etcd_recovery.ts";
import { PreservedBackups } from "../../../resources/backup/preserved_backups.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { expiredBackups, type Retention } from "./retention.ts";

/** The times in the status of a cluster's or the server's backups. */
interface History {
  readonly lastBackupTime?: Timestamp | undefined;
  readonly lastBackupAttempt?: Timestamp | undefined;
}

/**
 * A scheduled etcd backup starts up to this much early. That spreads the clusters' backups.
 *
 * @limit Clusters
 */
const JITTER_MS = 10 * 60_000;
/** A scheduled backup that failed is tried again after this time, in ms. */
const RETRY_MS = 5 * 60_000;
/** The retry delay while etcd or the server may just be starting, in ms. */
export const FIRST_RETRY_MS = 60_000;

/** The server's `etcdBackup.defaultInterval`. */
export const DEFAULT_INTERVAL = derived(
  { all: every(FeaturesConfig) },
  ({ all }) => all[0]?.spec.etcdBackupSettings?.defaultInterval,
);

/** The backups from before a server upgrade that never expire. */
export const PRESERVED = quiet(first(every(PreservedBackups)));

/** The time up to which the backups of a cluster, or without a UUID those of the server, never expire. */
export function preservedUntilMs(preserved: Found<typeof PreservedBackups>, uuid?: string): number {
  const { clusters = [], server = false } = preserved?.spec ?? {};
  const isPreserved = uuid === undefined ? server : clusters.includes(uuid);
  return isPreserved ? instantMs(preserved?.metadata.created) : 0;
}

/** Whether a cluster leaves its schedule to the server. */
export function followsDefault({ metadata, spec }: Resource<typeof Cluster>): boolean {
  return !spec.backupConfiguration?.enabled && whyScheduleIsOff(spec) === undefined &&
    settingsOf(metadata).defaultBackups;
}

/** When the next scheduled backup is due, in Unix ms. */
export function dueMs(id: string, history: History, intervalMs: number): number {
  const lastMs = instantMs(history.lastBackupTime);
  const share = createHash("sha256").update(`${id} ${lastMs}`).digest().readUInt16BE() / 2 ** 16;
  return lastMs + intervalMs - Math.floor(share * Math.min(JITTER_MS, intervalMs / 6));
}

/** The earliest time of the attempt after a failed one, in Unix ms. */
export function retryMs(history: History, intervalMs: number): number {
  const pauseMs = history.lastBackupTime === undefined ? FIRST_RETRY_MS : RETRY_MS;
  return instantMs(history.lastBackupAttempt) + Math.min(intervalMs, pauseMs);
}

/** Whether the bucket's settings have changed since the last attempt, which may end its error. */
export function isCorrected(history: History, bucketWrittenMs: number, nowMs: number): boolean {
  return bucketWrittenMs > instantMs(history.lastBackupAttempt) && bucketWrittenMs <= nowMs;
}

/** Whether a time comes from a clock that was ahead. It must not postpone the next backup. */
export function isFromFuture(history: History, nowMs: number): boolean {
  return [history.lastBackupTime, history.lastBackupAttempt]
    .some((time) => instantMs(time) > nowMs + JITTER_MS);
}

/**
 * Deletes the backups that have expired, right after a new one was verified.
 *
 * @param kept The backups that stay although they have expired, and the status that names safety copies.
 * @returns Why that failed; empty if it did not.
 */
export async function removeExpired(
  { clock, retention }: { readonly clock: Clock; readonly retention: Retention },
  archive: Archive,
  saved: { readonly uuid: string; readonly createdMs: number },
  signal: AbortSignal,
  kept: {
    readonly untilMs: number;
    readonly names?: readonly (string | undefined)[];
    readonly recovery?: Found<typeof EtcdRecoveryStatus>;
  },
): Promise<string> {
  try {
    const all = markSafetyCopies(await archive.list(saved.uuid, signal), kept.recovery)
      .filter(({ createdMs }) => createdMs > kept.untilMs);
    for (const name of expiredBackups(all, retention, saved.createdMs, earliestMs(clock))) {
      if (!kept.names?.includes(name)) await archive.remove(saved.uuid, name, signal);
    }
    return "";
  } catch (error) {
    return `The backup succeeded, but expired backups could not be deleted: ${formatError(error)}`;
  }
}
