// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses to start a server whose state was lost. An empty state would get new keys that no machine
 * knows.
 *
 * @module
 */

import { statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { CodedError } from "../../lib/base/errors.ts";

/**
 * Checks that the state exists if the machine store shows that machines have connected before.
 *
 * @param statePath The file of the state, or the data directory of the server's own etcd.
 * @throws CodedError `failedPrecondition`, before anything is created.
 */
export function requireStateOfUsedServer(statePath: string, machineStorePath: string): void {
  const state = statSync(statePath, { throwIfNoEntry: false });
  if (state !== undefined && (state.isDirectory() || state.size > 0)) return;
  if (!wasUsed(machineStorePath)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot start: the state "${statePath}" is missing or empty, but the machine store ` +
      `"${machineStorePath}" shows that this server has had machines. Check the path and the ` +
      'mount, or run "batuta state restore". To start with an empty state on purpose, move the ' +
      "machine store away first",
  );
}

function wasUsed(path: string): boolean {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return false;
  const database = new DatabaseSync(path);
  try {
    // The counter of record numbers remains when all records have expired.
    return database.prepare("SELECT 1 FROM sqlite_sequence WHERE seq > 0").get() !== undefined;
  } catch {
    // Opening the machine store reports a damaged file.
    return false;
  } finally {
    database.close();
  }
}
