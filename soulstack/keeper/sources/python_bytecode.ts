// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the bytecode that Python has cached for a source, so that a host need not compile it. @module */

import { basename, dirname, join } from "node:path";
import { type ArchivedFile, BYTECODE_FOLDER } from "../../destiny/modules/ansible_archive.ts";

/** The offsets in the header of a `.pyc` file, and the values of its flags (PEP 552). */
const HEADER = { flags: 4, sourceTime: 8, sourceSize: 12, end: 16 };
const VALIDATION = { timestamp: 0, none: 1, hash: 3 };

/** Returns nothing if the bytecode is missing, unreadable or older than the source. */
export function readBytecode(root: string, source: string, tag: string): ArchivedFile | undefined {
  const path = `${dirname(source)}/${BYTECODE_FOLDER}/${basename(source, ".py")}.${tag}.pyc`;
  let bytes: Uint8Array;
  try {
    bytes = Deno.readFileSync(join(root, path));
  } catch {
    return undefined;
  }
  if (bytes.length <= HEADER.end) return undefined;
  const header = new DataView(bytes.buffer, bytes.byteOffset);
  const field = (offset: number) => header.getUint32(offset, true);
  const file = { path, bytes, isExecutable: false };
  if (field(HEADER.flags) === VALIDATION.hash) return file;
  const { mtime, size } = Deno.statSync(join(root, source));
  const isCurrent = field(HEADER.sourceTime) === Math.floor(Number(mtime) / 1000) &&
    field(HEADER.sourceSize) === size;
  if (field(HEADER.flags) !== VALIDATION.timestamp || !isCurrent) return undefined;
  // On the host, the source has another time, and never changes.
  header.setUint32(HEADER.flags, VALIDATION.none, true);
  return file;
}
