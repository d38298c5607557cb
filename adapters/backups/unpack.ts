// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decrypts a backup file with a recovery key, for use with the etcd and Talos tools. @module */

import { join } from "node:path";
import { readChunks } from "./chunks.ts";
import { readFile, writeFile } from "./folder_store.ts";
import { type BackupHeader, openBackup } from "./format.ts";

/**
 * Verifies a backup file. With a directory, creates it and extracts the backup; a failed extraction
 * leaves nothing.
 */
export async function unpackBackup(
  path: string,
  identities: readonly string[],
  directory: string | undefined,
): Promise<BackupHeader> {
  const file = readChunks(readFile(path));
  try {
    const { header, secrets, snapshot } = await openBackup(file, { identities });
    if (directory === undefined) {
      for await (const _ of snapshot);
      return header;
    }
    await Deno.mkdir(directory, { mode: 0o700 });
    await writeFile(join(directory, "etcd.snapshot"), snapshot).catch(async (error) => {
      await Deno.remove(directory);
      throw error;
    });
    await Deno.writeTextFile(
      join(directory, "secrets.json"),
      `${JSON.stringify({ cluster: secrets })}\n`,
      { mode: 0o600 },
    );
    return header;
  } finally {
    await file[Symbol.asyncDispose]();
  }
}
