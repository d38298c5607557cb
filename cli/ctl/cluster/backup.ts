// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl backup create` and `list` for the etcd of a cluster. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, putResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStatusSpec_Status as Status } from "../../../proto/gen/omni/specs_pb.ts";
import {
  EtcdBackup,
  EtcdBackupStatus,
  EtcdManualBackup,
} from "../../../resources/backup/etcd_backups.ts";
import { ANNOTATION_BACKUP_REQUEST, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { getCluster } from "./list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { createTable } from "../output/table.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { readTimeout } from "../usage.ts";
import { print, timeOrNull } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { unfinished, waitFor } from "../wait.ts";
import { whileRunning } from "./running.ts";

/** Requests a backup and waits for the result. */
export async function runClusterBackup(
  word: string | undefined,
  options: ConnectOptions & { readonly timeout: string },
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  await withState(options, async (state) => {
    const id = await getCluster(state, word);
    // The spec has no time, because the local clock may differ from the server's.
    await putResource(state, EtcdManualBackup, {
      id,
      spec: {},
      annotations: { request: crypto.randomUUID() },
    });
    const asked = await findResource(state, EtcdManualBackup, id);
    const askedMs = asked === undefined ? 0 : writtenMs(asked.metadata);
    const { error, backup } = await waitFor(state, {
      untilMs: Date.now() + timeoutMs,
      timeout: unfinished("The backup"),
      isReached: whileRunning(id, async (state) => {
        const { metadata, spec } = await findResource(state, EtcdBackupStatus, id) ?? {};
        const isTaken = Number(metadata?.annotations[ANNOTATION_BACKUP_REQUEST]) >= askedMs;
        if (spec === undefined || !isTaken || spec.status === Status.Running) return undefined;
        if (spec.status === Status.Error) return { error: spec.error, backup: undefined };
        const backup = await findResource(
          state,
          EtcdBackup,
          `${id}-${spec.lastBackupTime?.seconds}`,
        );
        return backup && { error: spec.error, backup };
      }),
    });
    if (backup === undefined) throw new CodedError("unavailable", oneLine(error));
    console.log(`backup of ${id} created and verified: ${rowOf(backup).join("  ")}`);
    if (error !== "") console.error(oneLine(error));
  });
}

/** Lists the backups of a cluster, and warns when the last attempt failed. */
export async function runClusterBackups(
  word: string | undefined,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  await withState(options, async (state) => {
    const id = await getCluster(state, word);
    const [backups, status] = await Promise.all([
      listBackups(state, id),
      findResource(state, EtcdBackupStatus, id),
    ]);
    const data = backups.map(({ spec: { snapshot, createdAt, size, isSafetyCopy } }) => (
      {
        name: snapshot,
        cluster: id,
        created: timeOrNull(instantMs(createdAt)),
        sizeBytes: size,
        isSafetyCopy,
      }
    ));
    const table = createTable(["BACKUP", "CREATED", "SIZE", "KIND"], { bold: false });
    const rows = backups.map((backup) => [...rowOf(backup), kindOfBackup(backup.spec)]);
    print(options.output, data, () => data.length > 0 ? table.render(rows) : "");
    if (data.length === 0 && !isData(options.output)) {
      console.error(`no backups; create one with "${sh`batuta ctl backup create ${id}`}"`);
    }
    const listError = backups[0]?.spec.listError;
    if (listError) console.error(`the list may be incomplete: ${oneLine(listError)}`);
    const error = status?.spec.error;
    if (error) console.error(`last attempt: ${oneLine(error)}`);
  });
}

/** The etcd backups of a cluster, newest first. */
export async function listBackups(
  state: State,
  cluster: string,
): Promise<Resource<typeof EtcdBackup>[]> {
  return (await findResources(state, EtcdBackup, selectionOf({ [LABEL_CLUSTER]: cluster })))
    .sort((a, b) => instantMs(b.spec.createdAt) - instantMs(a.spec.createdAt));
}

/** The cell of the column KIND. */
export function kindOfBackup({ isSafetyCopy }: { readonly isSafetyCopy: boolean }): string {
  return isSafetyCopy ? "safety copy" : "backup";
}

function rowOf({ spec: { snapshot, createdAt, size } }: Resource<typeof EtcdBackup>): string[] {
  const time = new Date(instantMs(createdAt)).toISOString().replace(".000", "");
  return [
    snapshot,
    time,
    size < 1e6 ? `${size / 1000n} kB` : `${(Number(size) / 1e6).toFixed(1)} MB`,
  ];
}
