// SPDX-License-Identifier: AGPL-3.0-or-later

/** Downloads the images and files of a new bundle into a directory. @module */

import { join } from "node:path";
import { CodedError, codeOf, ifExists } from "../../lib/base/errors.ts";
import { blobPath, hasBlob, measure, readChunks, writeBlob } from "./blobs.ts";
import type { BundledImage } from "./description.ts";
import { download, type Transfer, withRetries } from "./download.ts";
import {
  CONTENT,
  type Content,
  type Descriptor,
  digestOf,
  listContents,
  MANIFEST_TYPES,
  parseJson,
} from "./manifest.ts";
import { type Origins, request } from "./origin.ts";
import { formatReference, type ImageReference } from "./reference.ts";

/** Where the content comes from, and the directory that keeps it between runs. */
export interface Collection extends Transfer {
  readonly root: string;
  readonly origins: Origins;
}

const PARALLEL_DOWNLOADS = 4;

/** Whether an earlier run left this blob, undamaged. */
async function isIntact(root: string, blob: Content): Promise<boolean> {
  return await hasBlob(root, blob) &&
    (await measure(readChunks(blobPath(root, blob.digest)))).digest === blob.digest;
}

function partialPath(root: string, key: string): string {
  return join(root, "partial", digestOf(key).slice("sha256:".length));
}

async function naming<T>(subject: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    const code = codeOf(cause) ?? "failedPrecondition";
    throw new CodedError(code, `Cannot download ${subject}`, { cause });
  }
}

/** Downloads an image for those of the architectures that it supports. */
export function collectImage(
  collection: Collection,
  at: ImageReference,
  architectures: readonly string[],
): Promise<BundledImage> {
  const { root, origins, signal } = collection;
  const reference = formatReference(at);
  const done = new Set<string>();
  const fetchManifest = async (wanted: string): Promise<Descriptor> => {
    const { descriptor, bytes } = await withRetries(
      collection,
      () => origins.manifest(at, wanted, signal),
    );
    await writeBlob(root, descriptor, [bytes]);
    done.add(descriptor.digest);
    return descriptor;
  };
  const fetchOnce = async (expected: Descriptor): Promise<void> => {
    const { digest, mediaType } = expected;
    if (done.has(digest)) return;
    done.add(digest);
    if (await isIntact(root, expected)) return;
    if (MANIFEST_TYPES.includes(mediaType)) return void await fetchManifest(digest);
    await download({
      ...collection,
      expected,
      partial: partialPath(root, digest),
      request: (headers, signal) => origins.blob(at, digest, headers, signal),
    });
  };
  return naming(`the image ${reference}`, async () => {
    const top = await fetchManifest(at.digest ?? at.tag ?? "latest");
    const found = await listContents(top, architectures, async (descriptor) => {
      await fetchOnce(descriptor);
      return await Deno.readFile(blobPath(root, descriptor.digest));
    });
    if (found.architectures.length === 0) {
      throw new CodedError("notFound", `It is not built for linux/${architectures.join(" or ")}`);
    }
    const queue = [...found.contents];
    const workers = Array.from({ length: PARALLEL_DOWNLOADS }, async () => {
      for (let next = queue.pop(); next !== undefined; next = queue.pop()) await fetchOnce(next);
    });
    await Promise.allSettled(workers);
    await Promise.all(workers);
    return { ...top, reference, ...found };
  });
}

/** Downloads a file whose source publishes no digest, and computes its digest. */
export function collectFile(
  collection: Collection,
  url: string,
  credentials: Readonly<Record<string, string>>,
): Promise<Content> {
  const { root } = collection;
  const partial = partialPath(root, url);
  return naming(url, async () => {
    const noted = await ifExists(Deno.readFile(`${partial}.json`));
    const earlier = noted?.length ? parseJson(CONTENT, noted, `${partial}.json`) : undefined;
    if (earlier !== undefined && await isIntact(root, earlier)) return earlier;
    const content = await download({
      ...collection,
      partial,
      request: (headers, signal) =>
        request(url, { headers: { ...headers, ...credentials }, signal }),
    });
    await Deno.writeTextFile(`${partial}.json`, JSON.stringify(content));
    return content;
  });
}
