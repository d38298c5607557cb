// SPDX-License-Identifier: AGPL-3.0-or-later

/** Receives a large file from the sender of the request, and writes it part by part. @module */

import { dirname, join } from "node:path";
import {
  FILE_DOWNLOAD,
  type FileStream,
  MAX_INLINE_MIB,
} from "../../destiny/modules/file_streams.ts";
import { type Attributes, replaceFile, type ReplaceOptions } from "./disk.ts";
import { failure } from "./failure.ts";
import type { Host } from "./host.ts";

const PARTIAL_FILE = /^\.soul-[\da-f-]{36}\.part~$/;

/** Removes the partial files of killed agents. A running transfer locks its file before it writes. */
function removeAbandoned(directory: string): void {
  try {
    for (const { name, isFile } of Deno.readDirSync(directory)) {
      if (!isFile || !PARTIAL_FILE.test(name)) continue;
      const path = join(directory, name);
      const { uid, size } = Deno.lstatSync(path);
      if (uid !== Deno.uid() || size === 0) continue;
      using file = Deno.openSync(path);
      if (!file.tryLockSync(true)) continue;
      Deno.removeSync(path);
      file.unlockSync();
    }
  } catch {
    // The transfer does not depend on this cleanup.
  }
}

async function* verifiedChunks(
  { download, signal }: Host,
  path: string,
  { sha256 }: FileStream,
): AsyncGenerator<Uint8Array> {
  const hash = (await import("node:crypto")).createHash("sha256");
  for await (const chunk of download?.(FILE_DOWNLOAD + sha256, signal) ?? []) {
    hash.update(chunk);
    yield chunk;
  }
  const received = hash.digest("hex");
  if (received === sha256) return;
  throw failure(
    "checksum",
    `Cannot write "${path}": the received content has the SHA-256 digest ${received}, not ${sha256}. If the source changed during the run, repeat the run`,
  );
}

/** Replaces a file once its whole content has arrived and matches the checksum. */
export async function receiveFile(
  host: Host,
  path: string,
  stream: FileStream,
  attributes: Attributes,
  options: ReplaceOptions,
): Promise<void> {
  // A tree can have thousands of small files in one directory.
  if (stream.size > MAX_INLINE_MIB << 20) removeAbandoned(dirname(path));
  const temporary = join(dirname(path), `.soul-${crypto.randomUUID()}.part~`);
  const locks = new DisposableStack();
  async function* chunks(): AsyncGenerator<Uint8Array> {
    // On a file system without locks, no partial file counts as abandoned.
    await locks.use(Deno.openSync(temporary)).lock().catch(() => {});
    yield* verifiedChunks(host, path, stream);
  }
  await replaceFile(path, chunks(), attributes, { ...options, temporary }).finally(() =>
    locks.dispose()
  );
}
