// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores backups in an S3 or S3-compatible bucket. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { type Chunks, readChunks } from "./chunks.ts";
import { type Bucket, callS3, downloadS3, type S3Request, urlOfBucket } from "./s3_client.ts";
import type { Store, StoredFile } from "./store.ts";

/** The minimum part size of S3. With the limit of 10,000 parts, a file can be 48 GiB. */
const PART_BYTES = 5 << 20;
const MAX_PAGES = 100;
const ABORT_TIMEOUT_MS = 3_000;

/** Opens an S3 bucket as a backup location, without sending a request. */
export function openS3Store(bucket: Bucket): Store {
  return {
    kind: "s3",
    place: urlOfBucket(bucket),
    list: (folder, signal) => listObjects(bucket, `${folder}/`, signal),
    listFolders: async (folder, signal) => [
      ...new Set(
        (await listObjects(bucket, `${folder}/`, signal))
          .flatMap(({ name }) => /^[^/]+(?=\/)/.exec(name)?.[0] ?? []),
      ),
    ],
    write: (path, chunks, signal) => upload(bucket, path, chunks, signal),
    read: (path, signal) => downloadS3(bucket, path, signal),
    remove: async (path, signal) => void await callS3(bucket, { method: "DELETE", path }, signal),
    sweep: async (folder, signal) => {
      const query = { uploads: "", prefix: `${folder}/` };
      const answer = await callS3(bucket, { method: "GET", query }, signal);
      for (const { Key, UploadId } of answer.ListMultipartUploadsResult?.Upload ?? []) {
        if (Key.startsWith(query.prefix)) await abortUpload(bucket, Key, UploadId);
      }
    },
  };
}

async function listObjects(
  bucket: Bucket,
  prefix: string,
  signal: AbortSignal,
): Promise<StoredFile[]> {
  const files: StoredFile[] = [];
  const query: Record<string, string> = { "list-type": "2", prefix };
  for (let page = 0; page < MAX_PAGES; page++) {
    const { ListBucketResult: found } = await callS3(bucket, { method: "GET", query }, signal);
    if (found === undefined) throw notS3(bucket);
    for (const { Key, Size } of found.Contents ?? []) {
      files.push({ name: Key.slice(prefix.length), sizeBytes: Number(Size) });
    }
    if (!found.NextContinuationToken) return files;
    query["continuation-token"] = found.NextContinuationToken;
  }
  throw new CodedError(
    "resourceExhausted",
    `The list of S3 objects under "${prefix}" has more than ${MAX_PAGES} pages, the limit for listing etcd backups`,
  );
}

async function upload(
  bucket: Bucket,
  path: string,
  chunks: Chunks,
  signal: AbortSignal,
): Promise<void> {
  await using reader = readChunks(chunks);
  const buffer = new Uint8Array(PART_BYTES);
  let body = await reader.fill(buffer);
  if (body.length < PART_BYTES) {
    return void await callS3(bucket, { method: "PUT", path, body }, signal);
  }
  const begun = await callS3(bucket, { method: "POST", path, query: { uploads: "" } }, signal);
  const uploadId = begun.InitiateMultipartUploadResult?.UploadId;
  if (!uploadId) throw notS3(bucket);
  try {
    const parts: string[] = [];
    const putPart = createPartSender(bucket, signal);
    for (; body.length > 0; body = await reader.fill(buffer)) {
      const query = { partNumber: String(parts.length + 1), uploadId };
      const { etag } = await putPart({ method: "PUT", path, query, body });
      const text = etag.replace(/[<&>]/g, (sign) => `&#${sign.charCodeAt(0)};`);
      parts.push(`<Part><PartNumber>${query.partNumber}</PartNumber><ETag>${text}</ETag></Part>`);
    }
    body = new TextEncoder().encode(
      `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`,
    );
    await callS3(bucket, { method: "POST", path, query: { uploadId }, body }, signal);
  } catch (error) {
    // If the abort fails too, the next sweep removes the unfinished upload.
    await abortUpload(bucket, path, uploadId).catch(() => {});
    throw error;
  }
}

/**
 * Sends the parts of one upload. Their MD5 only repeats the signed SHA-256, so it is computed only
 * after a part has failed without it. Any failure counts: a bucket with object lock may close the
 * connection before its refusal is read.
 */
function createPartSender(bucket: Bucket, signal: AbortSignal) {
  let omitsMd5 = true;
  return async (request: S3Request): ReturnType<typeof callS3> => {
    try {
      return await callS3(bucket, { ...request, omitsMd5 }, signal);
    } catch (error) {
      if (!omitsMd5 || signal.aborted) throw error;
      omitsMd5 = false;
      return await callS3(bucket, request, signal);
    }
  };
}

async function abortUpload(bucket: Bucket, path: string, uploadId: string): Promise<void> {
  await callS3(
    bucket,
    { method: "DELETE", path, query: { uploadId } },
    AbortSignal.timeout(ABORT_TIMEOUT_MS),
  );
}

function notS3(bucket: Bucket): CodedError {
  return new CodedError(
    "failedPrecondition",
    `${
      urlOfBucket(bucket)
    } did not return an S3 response: use the port of the S3 API, not of the web console`,
  );
}
