// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl backup create --server` and `bucket`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource, putResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../../resources/backup/backup_store.ts";
import {
  SERVER_BACKUP_ID as id,
  ServerBackupRequest,
  ServerBackupStatus,
} from "../../../resources/backup/server_backup.ts";
import { readS3Credentials } from "../../s3_credentials.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readTimeout } from "../usage.ts";
import { usageError } from "../../usage.ts";
import { unfinished, waitFor } from "../wait.ts";

/** Requests a backup and waits for the result. */
export async function runServerBackup(
  cluster: string | undefined,
  options: ConnectOptions & { readonly timeout: string },
): Promise<void> {
  if (cluster !== undefined) throw usageError("pass either a cluster or --server, not both");
  const timeoutMs = readTimeout(options.timeout);
  await withState(options, async (state) => {
    await putResource(state, ServerBackupRequest, { id, spec: { request: crypto.randomUUID() } });
    const status = await waitFor(state, {
      untilMs: Date.now() + timeoutMs,
      timeout: unfinished("The backup"),
      async isReached(state) {
        // A later request of someone else includes this one.
        const asked = (await findResource(state, ServerBackupRequest, id))?.spec.request;
        if (asked === undefined) return "lost";
        const found = (await findResource(state, ServerBackupStatus, id))?.spec;
        return found?.request === asked && !found.isRunning && found;
      },
    });
    if (status === "lost") {
      throw new CodedError("unavailable", "The server restarted during the backup; try again");
    }
    const { error, warning, location, lastBackup } = status;
    if (error !== "") throw new CodedError("unavailable", oneLine(error));
    console.log(`backup of the server created and verified: ${location}/${lastBackup}`);
    if (warning !== "") console.error(oneLine(warning));
  });
}

/** Stores the bucket, which the server tests first. */
export async function runBackupBucket(
  name: string,
  options: ConnectOptions & { readonly s3Endpoint?: string; readonly s3Region?: string },
): Promise<void> {
  const { s3Endpoint: endpoint = "", s3Region: region = "" } = options;
  const bucket = name.trim().replace(/^s3:\/\/|\/$/gi, "");
  const spec = { bucket, endpoint, region, ...readS3Credentials() };
  await withState(options, async (state) => {
    await putResource(state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec });
    console.log(`new backups go to the bucket ${bucket}; earlier backups stay where they are`);
  });
}
