// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes a BoltDB file where the state's SQLite file is expected. @module */

import { CodedError } from "../../lib/base/errors.ts";

/** The magic number of a Bolt file follows the header of its first page. */
const [MAGIC, MAGIC_AT] = [0xed0cdaed, 16];

/** @throws CodedError `failedPrecondition` if the file is a Bolt database. */
export function refuseBoltFile(path: string): void {
  const start = new Uint8Array(MAGIC_AT + 4);
  try {
    const file = Deno.openSync(path);
    try {
      file.readSync(start);
    } finally {
      file.close();
    }
  } catch {
    // A missing file is a new state, and the store reports an unreadable file.
    return;
  }
  if (new DataView(start.buffer).getUint32(MAGIC_AT, true) !== MAGIC) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot open the state "${path}": it is a BoltDB file, and this server reads only SQLite ` +
      "files. The file was not changed. To start with an empty state, configure another path",
  );
}
