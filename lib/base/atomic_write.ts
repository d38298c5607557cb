// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replaces files atomically and durably: after a failure or a power loss, a path has its old or its
 * new content. The content is written to a draft beside the file, flushed, and then renamed.
 *
 * @module
 */

import { rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

/** Ends the name of each draft. A process that is killed leaves its drafts behind. */
export const DRAFT_SUFFIX = ".unfinished";

/** Only the owner may read the file. */
const PRIVATE = 0o600;

function draftOf(path: string): string {
  return `${path}.${crypto.randomUUID()}${DRAFT_SUFFIX}`;
}

/** Makes the names in a folder durable. Windows cannot open a folder. */
export function syncFolder(path: string): void {
  if (Deno.build.os === "windows") return;
  const folder = Deno.openSync(path);
  try {
    folder.syncSync();
  } finally {
    folder.close();
  }
}

/** Writes a file of any size. If `write` fails, the path is unchanged. */
export async function writeAtomically(
  path: string,
  write: (file: Deno.FsFile, draft: string) => Promise<void>,
  mode = PRIVATE,
): Promise<void> {
  const draft = draftOf(path);
  try {
    {
      using file = await Deno.open(draft, { write: true, createNew: true, mode });
      await write(file, draft);
      await file.sync();
    }
    await Deno.rename(draft, path);
  } finally {
    rmSync(draft, { force: true });
  }
  syncFolder(dirname(path));
}

/**
 * Writes small files, and renames them in their order only when all are complete. So a disk that
 * fills leaves no new key beside an old certificate, and this thread reads no mixed pair.
 */
export function writeAtomicallySync(
  files: readonly (readonly [path: string, content: string | Uint8Array])[],
  mode = PRIVATE,
): void {
  const drafts = files.map(([path, content]) => ({ path, content, draft: draftOf(path) }));
  try {
    for (const { draft, content } of drafts) {
      writeFileSync(draft, content, { flag: "wx", mode, flush: true });
    }
    for (const { draft, path } of drafts) Deno.renameSync(draft, path);
  } finally {
    for (const { draft } of drafts) rmSync(draft, { force: true });
  }
  for (const folder of new Set(files.map(([path]) => dirname(path)))) syncFolder(folder);
}
