// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stub backup dependencies for tests that use no backups. @module */

import type { BackupPorts } from "./backup_target.ts";

function refuse(): never {
  throw new Error("Nothing is backed up or restored here");
}

/** Backup dependencies that throw when they are called. */
export const NO_BACKUPS: Omit<BackupPorts, "clock"> = {
  findArchive: refuse,
  etcdDisk: {
    inspect: refuse,
    snapshot: refuse,
    copy: refuse,
    recover: refuse,
    leave: refuse,
    wipe: refuse,
    restartKubelet: refuse,
  },
};
