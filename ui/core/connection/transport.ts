// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A gRPC-web client over `fetch`: sends one request and reads any number of replies, followed by
 * the status frame.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import {
  decodeStatusMessage,
  errorCodeOfStatus,
  statusOfHttp,
} from "../../../lib/rpc/grpc/status.ts";

type Entries = Readonly<Record<string, string>>;

/** Options of a single call. */
export interface CallOptions {
  readonly signal?: AbortSignal;
  readonly metadata?: Entries;
  readonly timeoutMs?: number;
}

/** Makes a call; throws a `CodedError`. */
export type Transport = (
  path: string,
  request: Uint8Array,
  options?: CallOptions,
) => AsyncIterable<Uint8Array>;

/** The server's URL and the authentication headers. */
export interface TransportOptions {
  /** Has no trailing slash. Empty for the page's own origin. */
  readonly baseUrl: string;
  /** Returns additional headers for a call, such as its signature. */
  readonly headers?: (path: string, metadata: Entries) => Entries | Promise<Entries>;
}

const HEAD_BYTES = 5;
const STATUS_FLAG = 0x80;

/** Creates a transport to one server. */
export function createTransport({ baseUrl, headers }: TransportOptions): Transport {
  return async function* (path, request, { signal, metadata = {}, timeoutMs } = {}) {
    const body = new Uint8Array(HEAD_BYTES + request.length);
    new DataView(body.buffer).setUint32(1, request.length);
    body.set(request, HEAD_BYTES);
    const end = new AbortController();
    const timer = timeoutMs === undefined ? undefined : setTimeout(() => end.abort(), timeoutMs);
    try {
      yield* readReplies(
        await fetch(baseUrl + path, {
          method: "POST",
          body,
          signal: AbortSignal.any([end.signal, ...signal ? [signal] : []]),
          headers: {
            "content-type": "application/grpc-web+proto",
            "x-grpc-web": "1",
            ...metadata,
            ...await headers?.(path, metadata),
          },
        }),
      );
    } catch (cause) {
      if (cause instanceof CodedError) throw cause;
      if (signal?.aborted) throw new CodedError("cancelled", "The call was cancelled");
      if (end.signal.aborted) throw new CodedError("deadlineExceeded", "The request timed out");
      throw new CodedError("unavailable", "Cannot reach the server", { cause });
    } finally {
      clearTimeout(timer);
    }
  };
}

function checkStatus(status: string | undefined, message = ""): void {
  if (status === "0") return;
  throw new CodedError(errorCodeOfStatus(Number(status)), decodeStatusMessage(message));
}

/** Yields the messages of a response, regardless of how the network splits them into chunks. */
export async function* readReplies(response: Response): AsyncGenerator<Uint8Array> {
  const reader = response.body?.getReader();
  let rest: Uint8Array = new Uint8Array();
  const take = async (size: number): Promise<Uint8Array> => {
    const taken = new Uint8Array(size);
    for (let filled = 0; filled < size;) {
      const chunk = rest.length > 0 ? rest : (await reader?.read())?.value;
      if (chunk === undefined) throw new CodedError("unavailable", "The response was cut off");
      const part = chunk.subarray(0, size - filled);
      taken.set(part, filled);
      filled += part.length;
      rest = chunk.subarray(part.length);
    }
    return taken;
  };
  try {
    const { headers, status } = response;
    const early = headers.get("grpc-status");
    if (early !== null) return checkStatus(early, headers.get("grpc-message") ?? "");
    if (!headers.get("content-type")?.startsWith("application/grpc-web")) {
      checkStatus(
        String(statusOfHttp(status) || 2),
        `The response is HTTP ${status}, not gRPC-web`,
      );
    }
    for (;;) {
      const head = await take(HEAD_BYTES);
      const frame = await take(new DataView(head.buffer).getUint32(1));
      if (head[0] !== STATUS_FLAG) {
        yield frame;
        continue;
      }
      // The browser reuses a connection only if the response was read to the end.
      await reader?.read().catch(() => {});
      const text = new TextDecoder().decode(frame);
      return checkStatus(
        /^grpc-status: *(\d+)/im.exec(text)?.[1],
        /^grpc-message: *(.*)/im.exec(text)?.[1],
      );
    }
  } finally {
    await reader?.cancel().catch(() => {});
  }
}
