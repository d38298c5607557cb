// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hashes and stores the output of `git cat-file --batch` without holding it in memory. @module */

import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import { type ContentOnDisk, createSha256 } from "../../destiny/source/static_files.ts";
import type { Blob } from "./commit_files.ts";

/**
 * Finds the checksum and the position of each blob, by its ID. `open` must return a file with the
 * same output.
 */
export async function indexBatch(
  output: AsyncIterable<Uint8Array>,
  blobs: readonly Blob[],
  open: ContentOnDisk["open"],
): Promise<Map<string, ContentOnDisk>> {
  let length = 0;
  // Each blob has a header line before it, and a line end after it.
  const ranges = blobs.map(({ id, size }) => {
    const offset = length + `${id} blob ${size}\n`.length;
    length = offset + size + 1;
    return { id, offset, end: offset + size };
  });
  const contents = new Map<string, ContentOnDisk>();
  let [position, index, hash] = [0, 0, createSha256()];
  for await (const part of output) {
    for (let range = ranges[index]; range !== undefined; range = ranges[++index]) {
      const { id, offset, end } = range;
      hash.update(part.subarray(Math.max(0, offset - position), end - position));
      if (end > position + part.length) break;
      const digest = hash.digest("hex");
      contents.set(id, { sha256: () => digest, open, offset });
      hash = createSha256();
    }
    position += part.length;
  }
  return contents;
}

/** Writes to a temporary file without a name, so that not even a crash leaves it behind. */
export async function spool(output: AsyncIterable<Uint8Array>): Promise<Deno.FsFile> {
  const path = await Deno.makeTempFile({ prefix: "keeper-files-" });
  const file = await Deno.open(path, { read: true, write: true }).finally(() => Deno.remove(path));
  try {
    for await (const part of output) {
      await writeAll(file, part);
    }
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}
