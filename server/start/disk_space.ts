// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Watches the free space of the server's disks: warns early, and makes caches and machine logs give
 * way before the state and the audit log run out of room.
 *
 * @module
 */

import { dirname, resolve } from "node:path";
import type { AuditLog } from "../../access/audit/log.ts";
import { type DiskSpace, diskSpaceOf } from "../../lib/base/disk.ts";
import { formatError } from "../../lib/base/errors.ts";
import { periodic } from "../../lib/cosi/engine/reconciler.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Context, startReconcilers } from "./context.ts";
import { stateFileOf } from "./store.ts";
import type { WatchedStore } from "./store_health.ts";

const CHECK_MS = 5_000;

/** Each threshold is the smaller of a share of the disk and a size. */
const WARNING = { share: 0.1, bytes: 4 * 2 ** 30 };
const RESERVE = { share: 0.05, bytes: 2 ** 30 };

/** Frees this share of the reserve more, so that the next records do not use it up at once. */
const MARGIN = 0.25;

/** Checks the disks and the audit log until the server stops. */
export function watchDisks(
  context: Context,
  state: State,
  report: WatchedStore["report"],
  audit: AuditLog | undefined,
): void {
  const directories = directoriesOf(context.config);
  const check = async (): Promise<void> => {
    await makeRoom(context.expendable);
    const auditError = audit?.error === undefined ? "" : formatError(audit.error);
    report({ lowDisks: findLowDisks(directories), auditError });
  };
  startReconcilers(context, state, periodic("storage.DiskSpace", CHECK_MS, check));
}

function directoriesOf(config: Context["config"]): string[] {
  const { state, auditPath, audit, machineStore, etcdBackup } = config;
  const [stateDirectory, ...logs] = [
    stateFileOf(config)?.path,
    audit.enabled ? auditPath : undefined,
    machineStore.path,
  ].map((file) => file === undefined || file === ":memory:" ? undefined : dirname(file));
  const own = state.kind === "etcd" ? state.etcd.child.dataDirectory : stateDirectory;
  return [own, ...logs, etcdBackup.folder].flatMap((path) => path ? resolve(path) : []);
}

function thresholdOf({ totalBytes }: DiskSpace, { share, bytes }: typeof RESERVE): number {
  return Math.min(totalBytes * share, bytes);
}

async function makeRoom(expendable: Context["expendable"]): Promise<void> {
  for (const [directory, data] of expendable) {
    const missing = (factor: number): number => {
      const space = diskSpaceOf(directory);
      return space ? factor * thresholdOf(space, RESERVE) - space.freeBytes : 0;
    };
    // A read-only disk cannot be freed; the warning still goes out.
    if (missing(1) > 0) await data.giveWay(missing(1 + MARGIN)).catch(() => {});
    if (missing(1) <= 0) await data.giveWay(0);
  }
}

/** Names each disk that is almost full by the first directory on it. */
function findLowDisks(directories: readonly string[]): string[] {
  const low = directories.filter((directory) => {
    const space = diskSpaceOf(directory);
    return space !== undefined && space.freeBytes < thresholdOf(space, WARNING);
  });
  const byDevice = Map.groupBy(low, (directory) => Deno.statSync(directory).dev);
  return [...byDevice.values()].flatMap((same) => same.slice(0, 1));
}
