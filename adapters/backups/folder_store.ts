// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores backups in a directory on the server's host. @module */

import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { diskSpaceOf } from "../../lib/base/disk.ts";
import { ifExists } from "../../lib/base/errors.ts";
import { DRAFT_SUFFIX, writeAtomically } from "../../lib/base/atomic_write.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { type BorrowedChunks, type Chunks, readChunks } from "./chunks.ts";
import type { Store, StoredFile } from "./store.ts";

const PIECE_BYTES = 256 * 1024;

/** Opens a directory as a backup location. The directory is created on the first write. */
export function openFolderStore(root: string): Store {
  return {
    kind: "local",
    place: root,
    list: (folder) => listFiles(join(root, folder)),
    listFolders: async (folder) =>
      (await ifExists(Array.fromAsync(Deno.readDir(join(root, folder)))) ?? [])
        .flatMap(({ name, isFile }) => isFile ? [] : name),
    space: () => diskSpaceOf(root),
    write: async (path, chunks) => {
      await Deno.mkdir(dirname(join(root, path)), { recursive: true, mode: 0o700 });
      await writeFile(join(root, path), chunks);
    },
    read: (path, signal) => readFile(join(root, path), signal),
    remove: (path) => rm(join(root, path), { force: true }),
    sweep: async (folder) => {
      for (const { name } of await listFiles(join(root, folder))) {
        if (name.endsWith(DRAFT_SUFFIX)) await rm(join(root, folder, name), { force: true });
      }
    },
  };
}

async function listFiles(folder: string): Promise<StoredFile[]> {
  const files: StoredFile[] = [];
  for (const { name } of await ifExists(Array.fromAsync(Deno.readDir(folder))) ?? []) {
    const found = await ifExists(Deno.stat(join(folder, name)));
    if (found?.isFile) files.push({ name, sizeBytes: found.size });
  }
  return files;
}

/** Streams the content of a file. */
export async function* readFile(path: string, signal?: AbortSignal): BorrowedChunks {
  using file = await Deno.open(path);
  const buffer = new Uint8Array(PIECE_BYTES);
  for (;;) {
    signal?.throwIfAborted();
    const count = await file.read(buffer);
    if (count === null) return;
    yield buffer.subarray(0, count);
  }
}

/** Writes a file atomically, readable only by its owner. */
export function writeFile(path: string, chunks: Chunks): Promise<void> {
  return writeAtomically(path, async (file) => {
    await using reader = readChunks(chunks);
    const buffer = new Uint8Array(PIECE_BYTES);
    for (let piece; (piece = await reader.fill(buffer)).length > 0;) await writeAll(file, piece);
  });
}
