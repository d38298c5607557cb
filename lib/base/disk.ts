// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures free disk space, and recognizes a disk that is full or read-only. @module */

import { statfsSync } from "node:fs";
import { dirname } from "node:path";

/** The size of a file system, in bytes. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Data that is deleted before the state runs out of space. */
export interface Expendable {
  /** Frees up to this many bytes, and stores nothing new until it is called with 0. */
  giveWay(bytes: number): Promise<void>;
}

/** Why a disk refuses writes. */
export type DiskRefusal = "full" | "readOnly";

/** SQLite cannot open a database with less. */
const FULL_BYTES = 256 << 10;

/** The space of the file system that holds a path; `undefined` if it cannot be measured. */
export function diskSpaceOf(path: string): DiskSpace | undefined {
  try {
    const { bavail, blocks, bsize } = statfsSync(path);
    return blocks > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
  } catch {
    return undefined;
  }
}

/** What an error of a file operation says about its disk. */
export function diskRefusalOf(error: unknown): DiskRefusal | undefined {
  const code: unknown = Reflect.get(Object(error), "code");
  if (code === "EROFS") return "readOnly";
  return code === "ENOSPC" || code === "EDQUOT" ? "full" : undefined;
}

/** Rethrows an error, unless it comes from a full or read-only disk. */
export function unlessDiskRefuses(error: unknown): void {
  if (diskRefusalOf(error) === undefined) throw error;
}

/** Tests the disk of a file, for libraries whose errors do not tell. It does not open the file. */
export function findDiskRefusal(file: string): DiskRefusal | undefined {
  const probe = `${file}.probe`;
  try {
    using created = Deno.openSync(probe, { write: true, create: true, mode: 0o600 });
    Deno.removeSync(probe);
    created.writeSync(new Uint8Array(1));
  } catch (error) {
    if (diskRefusalOf(error) !== undefined) return diskRefusalOf(error);
  }
  return (diskSpaceOf(dirname(file))?.freeBytes ?? Infinity) < FULL_BYTES ? "full" : undefined;
}
