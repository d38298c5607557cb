// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the kind of the backup location, and checks periodically that it is reachable.
 *
 * @module
 */

import { formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { type BackupPorts, BUCKET } from "./backup_target.ts";

const CHECK_AGAIN_MS = 60_000;
const CHECK_MS = 15_000;

/** Creates the controller. Its primary is a singleton that represents the server. */
export function etcdBackupStoreStatusController(
  { findArchive }: Pick<BackupPorts, "findArchive">,
): Controller {
  return defineController({
    name: "backup.EtcdBackupStoreStatusController",
    primary: FeaturesConfig,
    inputs: { bucket: BUCKET },
    output: EtcdBackupStoreStatus,
    outputId: () => STORE_STATUS_ID,
    keepsPrimary: false,
    actTimeoutMs: CHECK_MS,
    gather: async (_server, _reader, { inputs, signal }) => {
      const archive = findArchive(inputs.bucket);
      return {
        kind: archive?.kind,
        error: await archive?.check(signal).then(() => "", formatError),
      };
    },
    plan: (_server, { kind, error }) => ({
      kind: "write",
      spec: { configurationName: kind ?? "disabled", configurationError: error ?? "" },
      ...(kind && { retryAfterMs: CHECK_AGAIN_MS }),
      ...(error ? { waiting: BackupReason.BackupLocationUnavailable(error) } : {}),
    }),
  });
}
