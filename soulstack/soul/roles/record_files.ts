// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the records of a role's runs in the agent's own folders. @module */

import { basename, join } from "node:path";
import { formatError } from "../../../lib/base/errors.ts";
import { discard, replaceFile, unlessAbsent } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import type { RoleRecord, RoleRecords } from "./owed_work.ts";

function read<T>(file: string): T | undefined {
  try {
    return JSON.parse(unlessAbsent(() => Deno.readTextFileSync(file)) ?? "null") ?? undefined;
  } catch (error) {
    throw failure(
      "handlers_unreadable",
      `Cannot read the pending handlers in "${file}": ${
        formatError(error)
      }; run them by hand, and remove the file`,
    );
  }
}

/** `earlierFile` is where 0.6.0 stored the handlers, for all variables of the role together. */
export function openRecordFiles(folder: string, earlierFile: string): RoleRecords {
  const fileOf = (name: string) => join(folder, `${basename(name)}.json`);
  const readEarlier = () => read<{ name: string; varsDigest: string }[]>(earlierFile) ?? [];
  return {
    read: (name) => read<RoleRecord>(fileOf(name)),
    async write(name, record) {
      await replaceFile(fileOf(name), [new TextEncoder().encode(JSON.stringify(record))], {
        mode: 0o600,
      });
    },
    remove: (name) => discard(fileOf(name)),
    readEarlierHandlers: () => readEarlier().map(({ name }) => name),
    removeEarlierHandlers() {
      // The entry of other variables may still need the file.
      if (new Set(readEarlier().map(({ varsDigest }) => varsDigest)).size === 1) {
        discard(earlierFile);
      }
    },
  };
}
