// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a folder and a bucket have in common: files in one level of folders. @module */

import type { Chunks } from "./chunks.ts";

/** A file of a store. */
export interface StoredFile {
  readonly name: string;
  readonly sizeBytes: number;
}

/** Where backups lie. Paths are `folder/name`. */
export interface Store {
  /** In the words of the contract. */
  readonly kind: "local" | "s3";
  /** Tells it from other stores; no secret. */
  readonly place: string;
  /** Empty for a folder that is not there. */
  list(folder: string, signal: AbortSignal): Promise<StoredFile[]>;
  /** The file appears whole or not at all. */
  write(path: string, chunks: Chunks, signal: AbortSignal): Promise<void>;
  read(path: string, signal: AbortSignal): Chunks;
  remove(path: string, signal: AbortSignal): Promise<void>;
  /** Removes what writes have left that were killed. Nobody may write to the folder meanwhile. */
  sweep(folder: string, signal: AbortSignal): Promise<void>;
}
