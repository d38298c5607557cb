// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interface of a backup location (a directory or an S3 bucket): files in folders.
 *
 * @module
 */

import type { DiskSpace } from "../../lib/base/disk.ts";
import type { BorrowedChunks, Chunks } from "./chunks.ts";

/** A file in a backup location. */
export interface StoredFile {
  readonly name: string;
  readonly sizeBytes: number;
}

/** A backup location. Paths are `folder/name`. */
export interface Store {
  /** The type of the location, as the Omni API names it. */
  readonly kind: "local" | "s3";
  /** The path or URL that identifies the location; contains no secret. */
  readonly place: string;
  /** Lists the files of a folder. A missing folder has no files. */
  list(folder: string, signal: AbortSignal): Promise<StoredFile[]>;
  /** Lists the names of a folder's subfolders. */
  listFolders(folder: string, signal: AbortSignal): Promise<string[]>;
  /** The space of the location's disk; `undefined` if it is not known. */
  space?(): DiskSpace | undefined;
  /** Writes a file atomically. */
  write(path: string, chunks: Chunks | BorrowedChunks, signal: AbortSignal): Promise<void>;
  read(path: string, signal: AbortSignal): BorrowedChunks;
  remove(path: string, signal: AbortSignal): Promise<void>;
  /** Removes the remains of interrupted writes. No write to the folder may run meanwhile. */
  sweep(folder: string, signal: AbortSignal): Promise<void>;
}
