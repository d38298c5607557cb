// SPDX-License-Identifier: AGPL-3.0-or-later

/** Downloads a file into a blob directory, resumes after interruptions, and verifies it. @module */

import { dirname } from "node:path";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, ifExists } from "../../lib/base/errors.ts";
import { noJitter, retry } from "../../lib/base/retry.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { blobDirectory, blobPath, measure, readChunks, verifyContent } from "./blobs.ts";
import type { Content } from "./manifest.ts";
import { requireSuccess } from "./origin.ts";

/** The time source and the cancellation of a transfer. */
export interface Transfer {
  readonly clock: Pick<Clock, "sleep">;
  readonly signal: AbortSignal;
}

export interface Download extends Transfer {
  /** The layout that receives the blob. */
  readonly root: string;
  /** The file that holds the bytes until they are verified. An existing file is continued. */
  readonly partial: string;
  /** Absent for a file whose source publishes no digest. */
  readonly expected?: Content;
  request(headers: Record<string, string>, signal: AbortSignal): Promise<Response>;
  /** Reports how many bytes the partial file has. */
  onProgress?(bytes: number): void;
}

const RETRY = { attempts: 5, backoff: { initialMs: 1000, maximumMs: 8000, random: noJitter } };
/** The longest silence in a response body, and before the response: a factory builds on demand. */
const [STALL_MS, FIRST_BYTE_MS] = [60_000, 600_000];
/** The limit for a file of unknown size. Boot files have a few hundred megabytes. */
const MAX_FILE_BYTES = 8 * 2 ** 30;

/**
 * Repeats an operation that fails with `unavailable`, with growing pauses. The attempts are counted
 * anew whenever `progress` has grown.
 */
export function withRetries<T>(
  { clock, signal }: Transfer,
  run: () => Promise<T>,
  progress: () => number = () => 0,
): Promise<T> {
  return retry({ ...RETRY, on: ["unavailable"], progress, clock, signal }, run);
}

/**
 * Downloads a blob and moves it to its place.
 *
 * @throws CodedError `dataLoss` if the digest is wrong; the partial file is then deleted. After
 * other errors it is kept, so that a later call continues it.
 */
export async function download(job: Download): Promise<Content> {
  const { root, partial, expected } = job;
  await Deno.mkdir(dirname(partial), { recursive: true });
  await Deno.mkdir(blobDirectory(root), { recursive: true });
  const wasStarted = await ifExists(Deno.stat(partial)) !== undefined;
  // A source that ignores ranges starts from zero each time, so only new bytes are progress.
  let furthest = 0;
  const onProgress = (bytes: number): void => {
    furthest = Math.max(furthest, bytes);
    job.onProgress?.(bytes);
  };
  await withRetries(job, () => appendRest({ ...job, onProgress }), () => furthest);
  const content = await measure(readChunks(partial));
  await ifExists(Deno.remove(`${partial}.etag`));
  if (
    expected !== undefined && (content.digest !== expected.digest || content.size !== expected.size)
  ) {
    await Deno.remove(partial);
    // The damage may be in the bytes of the earlier run.
    if (wasStarted) return await download(job);
    verifyContent(content, expected);
  }
  await Deno.rename(partial, blobPath(root, content.digest));
  return content;
}

async function appendRest(job: Download): Promise<void> {
  const { partial, expected } = job;
  using file = await Deno.open(partial, { write: true, create: true });
  // Without a digest, only the entity tag shows that both parts belong to the same file.
  const etag = expected ? undefined : await ifExists(Deno.readTextFile(`${partial}.etag`));
  let offset = expected || etag ? (await file.stat()).size : 0;
  if (expected !== undefined && offset >= expected.size) return;
  using watchdog = startWatchdog(job.signal);
  const range = offset === 0 ? {} : { range: `bytes=${offset}-`, ...etag && { "if-range": etag } };
  let response = await job.request(range, watchdog.signal);
  const isRest = response.status === 206 &&
    response.headers.get("content-range")?.startsWith(`bytes ${offset}-`);
  if (!isRest && [206, 416].includes(response.status)) {
    await response.body?.cancel();
    response = await job.request({}, watchdog.signal);
  }
  await requireSuccess(response);
  if (!isRest) offset = 0;
  if (expected === undefined && offset === 0) {
    await file.truncate();
    const tag = response.headers.get("etag") ?? "";
    await Deno.writeTextFile(`${partial}.etag`, tag.startsWith('"') ? tag : "");
  }
  await file.seek(offset, Deno.SeekMode.Start);
  const limit = expected?.size ?? MAX_FILE_BYTES;
  for await (const chunk of chunksOf(response)) {
    watchdog.reset();
    offset += chunk.length;
    if (offset > limit) throw new CodedError("dataLoss", `The download exceeds ${limit} bytes`);
    await writeAll(file, chunk);
    job.onProgress?.(offset);
  }
  if (offset < (expected?.size ?? 0)) {
    throw new CodedError("unavailable", `The download ended after ${offset} of ${limit} bytes`);
  }
  await file.sync();
}

/** Tells network errors, which are retried, from the errors of the disk. */
async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  try {
    yield* body ?? [];
  } catch (cause) {
    throw new CodedError("unavailable", "The download was interrupted", { cause });
  }
}

function startWatchdog(outer: AbortSignal) {
  const stalled = new AbortController();
  const expire = () => stalled.abort(new Error("the server stopped sending"));
  let timer = setTimeout(expire, FIRST_BYTE_MS);
  return {
    signal: AbortSignal.any([outer, stalled.signal]),
    reset: () => {
      clearTimeout(timer);
      timer = setTimeout(expire, STALL_MS);
    },
    [Symbol.dispose]: () => clearTimeout(timer),
  };
}
