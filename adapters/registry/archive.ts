// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes and reads the file of a bundle: a tar archive of an OCI image layout, whose first entry is
 * `bundle.json`.
 *
 * A reader never uses an entry's name as a path. It accepts only the blobs that `bundle.json` lists.
 *
 * @module
 */

import { createTarDecoder, createTarPacker, type ParsedTarEntry } from "modern-tar";
import { readAtMost } from "../../lib/base/bytes.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { blobPath, measure, readChunks, verifyContent, writeBlob, writeFile } from "./blobs.ts";
import {
  blobsOf,
  type Description,
  MAX_DESCRIPTION_BYTES,
  parseDescription,
} from "./description.ts";
import { type Content, OCI_INDEX } from "./manifest.ts";

const DESCRIPTION_FILE = "bundle.json";
const BLOB_PREFIX = "blobs/sha256/";

/** The files that only other OCI tools read. */
function layoutFiles({ images }: Description): Record<string, unknown> {
  const manifests = images.map(({ mediaType, digest, size, reference }) => ({
    mediaType,
    digest,
    size,
    annotations: { "org.opencontainers.image.ref.name": reference },
  }));
  return {
    "oci-layout": { imageLayoutVersion: "1.0.0" },
    "index.json": { schemaVersion: 2, mediaType: OCI_INDEX, manifests },
  };
}

/** Writes a bundle from the blobs below `root`, and returns the digest and size of the file. */
export async function writeArchive(
  path: string,
  description: Description,
  root: string,
): Promise<Content> {
  const { readable, controller } = createTarPacker();
  const mtime = new Date(description.createdAt);
  const add = async (name: string, size: number, chunks: Parameters<typeof measure>[0]) => {
    const writer = controller.add({ name, size, mtime, type: "file" }).getWriter();
    const content = await measure(chunks, (chunk) => writer.write(chunk));
    await writer.close();
    return content;
  };
  const pack = async (): Promise<void> => {
    const files = { [DESCRIPTION_FILE]: description, ...layoutFiles(description) };
    for (const [name, value] of Object.entries(files)) {
      const bytes = new TextEncoder().encode(JSON.stringify(value));
      await add(name, bytes.length, [bytes]);
    }
    for (const blob of blobsOf(description).values()) {
      const name = blob.digest.replace("sha256:", BLOB_PREFIX);
      verifyContent(await add(name, blob.size, readChunks(blobPath(root, blob.digest))), blob);
    }
    controller.finalize();
  };
  let written: Content = { digest: "", size: 0 };
  await writeFile(path, async (file) => {
    const packing = pack().catch((error) => controller.error(error));
    try {
      written = await measure(readable, (chunk) => writeAll(file, chunk));
    } finally {
      await packing;
    }
  });
  return written;
}

/**
 * Verifies the blobs of a bundle and stores them below `root`.
 *
 * @param accept Sees the description before any blob is stored, and throws to refuse the bundle.
 * @throws CodedError `invalidArgument` or `dataLoss` for a file that is not an intact bundle.
 */
export async function readArchive(
  path: string,
  root: string,
  accept: (description: Description) => Promise<void>,
): Promise<Description> {
  let description: Description | undefined;
  let missing = new Map<string, Content>();
  for await (const { header, name, body } of entriesOf(path)) {
    if (description === undefined) {
      if (name !== DESCRIPTION_FILE) break;
      description = parseDescription(await readAtMost(body, MAX_DESCRIPTION_BYTES, name));
      await accept(description);
      missing = blobsOf(description);
      continue;
    }
    const blob = name.startsWith(BLOB_PREFIX)
      ? missing.get(`sha256:${name.slice(BLOB_PREFIX.length)}`)
      : undefined;
    if (blob !== undefined && header.size === blob.size) {
      await writeBlob(root, blob, body);
      missing.delete(blob.digest);
    } else if (["oci-layout", "index.json"].includes(name)) {
      await measure(body);
    } else {
      throw refusedEntry(name, `${DESCRIPTION_FILE} lists no such file of ${header.size} bytes`);
    }
  }
  if (description === undefined) {
    throw new CodedError(
      "invalidArgument",
      `The file does not start with ${DESCRIPTION_FILE}: create it with "batuta bundle create"`,
    );
  }
  for (const digest of missing.keys()) {
    throw new CodedError("dataLoss", `The archive is incomplete: it lacks ${digest}`);
  }
  return description;
}

function refusedEntry(name: string, reason: string): CodedError {
  const shown = JSON.stringify(name.slice(0, 200));
  return new CodedError("invalidArgument", `The archive's entry ${shown} is refused: ${reason}`);
}

/** The regular files of an archive. */
async function* entriesOf(path: string) {
  const chunks = readChunks(path);
  const decoder = createTarDecoder({ strict: true });
  const stop = new AbortController();
  const feeding = ReadableStream.from(chunks).pipeTo(decoder.writable, { signal: stop.signal })
    .catch(() => {/* The readable side reports the same error. */});
  try {
    for await (const { header, body } of explained<ParsedTarEntry>(decoder.readable)) {
      const name = header.name.replace(/^\.\//, "");
      if (name.startsWith("/") || name.split(/[/\\]/).includes("..")) {
        throw refusedEntry(name, "its path leaves the archive");
      }
      if (header.type === "directory") continue;
      if (header.type !== "file") throw refusedEntry(name, `it is a ${header.type}, not a file`);
      yield { header, name, body: explained(body) };
    }
  } finally {
    stop.abort();
    await feeding;
    await chunks.return(undefined);
  }
}

async function* explained<T>(stream: ReadableStream<T>): AsyncGenerator<T> {
  try {
    yield* stream;
  } catch (cause) {
    const message = "The file is not a complete, uncompressed tar archive; copy it again";
    throw new CodedError("dataLoss", message, { cause });
  }
}
