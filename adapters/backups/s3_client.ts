// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A minimal S3 client that sends signed requests to one bucket.
 *
 * It calls only the configured endpoint and uses only the given credentials: it follows no
 * redirects, and reads no keys from the environment or a metadata service.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { readAtMost } from "../../lib/base/bytes.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { fetchBuffered, fetchStream } from "../../lib/base/http_client.ts";
import { retry } from "../../lib/base/retry.ts";
import { withStallTimeout } from "../../lib/base/stall.ts";
import type { EtcdBackupS3ConfSpec } from "../../proto/gen/omni/specs_pb.ts";
import type { BorrowedChunks } from "./chunks.ts";

/** The location and credentials of an S3 bucket. */
export type Bucket = Omit<EtcdBackupS3ConfSpec, "$typeName" | "$unknown"> & {
  /** Whether the bucket name goes in the URL's path (the default) or in its host name. */
  readonly addressing?: S3Addressing | undefined;
};

/** `virtualHosted` puts the bucket's name in front of the endpoint's host name. */
export type S3Addressing = "path" | "virtualHosted";

/** An S3 request. Without a path, it addresses the bucket itself. */
export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly path?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer>;
  /** Sends only the SHA-256 of the body. Buckets with object lock refuse that. */
  readonly omitsMd5?: boolean;
}

/** The XML elements of S3 responses that this client reads. */
interface Answer {
  readonly Error?: { Code?: string };
  readonly InitiateMultipartUploadResult?: { UploadId?: string };
  readonly ListMultipartUploadsResult?: { Upload?: { Key: string; UploadId: string }[] };
  readonly ListBucketResult?: {
    Contents?: { Key: string; Size: string }[];
    NextContinuationToken?: string;
  };
}

const REQUEST_TIMEOUT_MS = 30_000;
/** The timeout of a request grows by the time needed to upload its body at 32 KB/s. */
const BYTES_PER_MS = 32;
const RETRY = { attempts: 3, backoff: { initialMs: 500, maximumMs: 1000 } };
const MAX_ANSWER_BYTES = 4 << 20;
const READ_BYTES = 512 * 1024;

/** Advice for common S3 error codes. */
const ADVICE = new Map([
  ["NoSuchBucket", "create the bucket"],
  ["InvalidAccessKeyId", "check the access key ID"],
  ["SignatureDoesNotMatch", "check the secret access key"],
  ["AccessDenied", "allow this key to list, read, write and delete"],
  ["ExpiredToken", "renew the session token"],
  ["PermanentRedirect", "check the region"],
  ["AuthorizationHeaderMalformed", "check the region"],
  ["RequestTimeTooSkewed", "check the clock of the server"],
  ["SecondLevelDomainForbidden", "set etcdBackup.s3Addressing to virtualHosted"],
  ["PathStyleDomainForbidden", "set etcdBackup.s3Addressing to virtualHosted"],
]);

/** The URL of a bucket. */
export function urlOfBucket(bucket: Bucket): string {
  const endpoint = bucket.endpoint.trim() || `https://s3.${regionOf(bucket)}.amazonaws.com`;
  const [base, name] = [endpoint.replace(/\/+$/, ""), encodeURIComponent(bucket.bucket.trim())];
  return bucket.addressing === "virtualHosted"
    ? base.replace("://", `://${name}.`)
    : `${base}/${name}`;
}

function regionOf({ region }: Bucket): string {
  return region.trim() || "us-east-1";
}

/** Sends a request with a small response, with retries: one of a thousand upload parts may fail. */
export function callS3(
  bucket: Bucket,
  request: S3Request,
  signal: AbortSignal,
): Promise<Answer & { readonly etag: string }> {
  // Completing a multipart upload of gigabytes can take minutes.
  const timeoutMs = (request.method === "POST" ? 10 : 1) * REQUEST_TIMEOUT_MS +
    Math.ceil((request.body?.length ?? 0) / BYTES_PER_MS);
  return retry({ ...RETRY, on: ["unavailable"], signal }, async () => {
    const response = await send(bucket, request, signal, timeoutMs);
    return { ...await readAnswer(bucket, response), etag: response.headers.get("etag") ?? "" };
  });
}

/** Streams the content of an S3 object. */
export function downloadS3(bucket: Bucket, path: string, signal: AbortSignal): BorrowedChunks {
  return withStallTimeout(urlOfBucket(bucket), signal, async function* (signal) {
    const response = await send(bucket, { method: "GET", path }, signal);
    if (!response.ok) await readAnswer(bucket, response);
    // If the caller stops early, the signal ends the download.
    const reader = response.body?.getReader({ mode: "byob" });
    for (let buffer = new ArrayBuffer(READ_BYTES); reader !== undefined;) {
      const { done, value } = await reader.read(new Uint8Array(buffer));
      if (done) return;
      yield value;
      buffer = value.buffer;
    }
  });
}

/** With `timeoutMs`, the whole response is read. */
async function send(
  bucket: Bucket,
  { method, path, query = {}, body, omitsMd5 }: S3Request,
  signal: AbortSignal,
  timeoutMs?: number,
): Promise<Response> {
  const keys = {
    accessKeyId: bucket.accessKeyId.trim(),
    secretAccessKey: bucket.secretAccessKey.trim(),
    sessionToken: bucket.sessionToken.trim(),
  };
  if (keys.accessKeyId === "" || keys.secretAccessKey === "") {
    throw new CodedError(
      "failedPrecondition",
      "The S3 bucket needs an access key ID and its secret: set both in the S3 configuration for etcd backups",
    );
  }
  const { AwsV4Signer } = await import("aws4fetch");
  const search = new URLSearchParams(query).toString().replaceAll("+", "%20");
  const content = body ?? new Uint8Array();
  const { url, headers } = await new AwsV4Signer({
    ...keys,
    method,
    url: `${urlOfBucket(bucket)}${path === undefined ? "" : `/${path}`}${search && `?${search}`}`,
    service: "s3",
    region: regionOf(bucket),
    // The two checksums that all S3 implementations accept; buckets with object lock require the
    // second.
    headers: {
      "x-amz-content-sha256": new Uint8Array(await crypto.subtle.digest("SHA-256", content))
        .toHex(),
      ...(body && !omitsMd5 && { "content-md5": createHash("md5").update(body).digest("base64") }),
    },
  }).sign();
  try {
    const request = { method, headers, body: body ?? null, signal };
    return await (timeoutMs
      ? fetchBuffered(url, { ...request, timeoutMs })
      : fetchStream(url, request));
  } catch (cause) {
    const code = codeOf(cause) === "resourceExhausted" ? "resourceExhausted" : "unavailable";
    throw new CodedError(code, `Cannot reach ${urlOfBucket(bucket)}`, { cause });
  }
}

async function readAnswer(bucket: Bucket, response: Response): Promise<Answer> {
  const { ok, status } = response;
  const body = await readAtMost(response.body, MAX_ANSWER_BYTES, "The S3 response", "unavailable");
  const answer = await parseAnswer(new TextDecoder().decode(body));
  // Completing a multipart upload can return status 200 with an error in the body.
  if (ok && answer.Error === undefined) return answer;
  // Only the code is shown, because the rest of the error may echo the request with its token.
  const code = /^\w{1,64}$/.exec(String(answer.Error?.Code ?? ""))?.[0] ??
    "without an S3 error code";
  const advice = ADVICE.has(code) ? `: ${ADVICE.get(code)}` : "";
  const isTemporary = ok || status >= 500 || [408, 429].includes(status) ||
    code === "RequestTimeout";
  throw new CodedError(
    isTemporary ? "unavailable" : "failedPrecondition",
    `${urlOfBucket(bucket)} answers ${status} ${code}${advice}`,
  );
}

async function parseAnswer(text: string): Promise<Answer> {
  const { XMLParser } = await import("fast-xml-parser");
  const isArray = (name: string): boolean => name === "Contents" || name === "Upload";
  try {
    return new XMLParser({ parseTagValue: false, isArray, stopNodes: ["*.ETag"] }).parse(text);
  } catch {
    return {};
  }
}
