// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores content in files that are named by their digests, as in an OCI image layout. @module */

import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import { CodedError, ifExists } from "../../lib/base/errors.ts";
import { writeAtomically } from "../../lib/base/atomic_write.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import type { Content } from "./manifest.ts";

const CHUNK_BYTES = 1 << 20;

/** The directory of the blobs below a layout's root. */
export function blobDirectory(root: string): string {
  return join(root, "blobs", "sha256");
}

/** The file of a blob. The digest must have been validated. */
export function blobPath(root: string, digest: string): string {
  return join(blobDirectory(root), digest.slice("sha256:".length));
}

/** The names in a directory, sorted; none if it does not exist. */
export async function listNames(directory: string): Promise<string[]> {
  const entries = await ifExists(Array.fromAsync(Deno.readDir(directory)));
  return (entries ?? []).map(({ name }) => name).sort();
}

export async function hasBlob(root: string, { digest, size }: Content): Promise<boolean> {
  return (await ifExists(Deno.stat(blobPath(root, digest))))?.size === size;
}

/** Reads a file in large chunks. The caller may keep them. */
export async function* readChunks(path: string): AsyncGenerator<Uint8Array> {
  using file = await Deno.open(path);
  for (;;) {
    const buffer = new Uint8Array(CHUNK_BYTES);
    const count = await file.read(buffer);
    if (count === null) return;
    yield buffer.subarray(0, count);
  }
}

/** Computes the digest and size of a stream, and passes each chunk to `consume`. */
export async function measure(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  consume?: (chunk: Uint8Array) => Promise<void>,
): Promise<Content> {
  const hash = createHash("sha256");
  let size = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    size += chunk.length;
    await consume?.(chunk);
  }
  return { digest: `sha256:${hash.digest("hex")}`, size };
}

/** Throws `dataLoss` unless the content is the expected one. */
export function verifyContent(actual: Content, expected: Content): void {
  if (actual.digest === expected.digest && actual.size === expected.size) return;
  throw new CodedError(
    "dataLoss",
    `The content of ${expected.digest} (${expected.size} bytes) is damaged: ` +
      `it has the digest ${actual.digest} and ${actual.size} bytes`,
  );
}

/** Writes a file atomically, with its folder. If `write` fails, the path is unchanged. */
export async function writeFile(
  path: string,
  write: (file: Deno.FsFile) => Promise<void>,
): Promise<void> {
  await Deno.mkdir(dirname(path), { recursive: true });
  await writeAtomically(path, write, 0o666);
}

/** Stores a blob. It gets its name only after its digest has been verified. */
export function writeBlob(
  root: string,
  expected: Content,
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<void> {
  return writeFile(blobPath(root, expected.digest), async (file) => {
    verifyContent(await measure(chunks, (chunk) => writeAll(file, chunk)), expected);
  });
}

/** Runs `work` while no other process changes the layout. Waits for the lock. */
export async function withLock<T>(root: string, work: () => Promise<T>): Promise<T> {
  await Deno.mkdir(root, { recursive: true });
  const lock = await Deno.open(join(root, "lock"), { write: true, create: true });
  return await lock.lock(true).then(work).finally(() => lock.close());
}
