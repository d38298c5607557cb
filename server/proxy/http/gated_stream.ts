// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A client's connection, which carries bytes only while its request is authorized, and only within
 * the proxy's share of the thread.
 *
 * @module
 */

import type { Awaitable } from "../../../lib/base/awaitable.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { Slicer } from "../../../lib/base/slicer.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";

/** All clients share a slice of each tick, so that none starves the tunnel. */
const slicer = new Slicer({ sliceMs: 5 });

/** One TLS record. It limits the work between two checks, also for a body of one-byte chunks. */
const MAX_READ_BYTES = 16 * 1024;

/** Wraps a stream. Reads and writes wait for `mayPass`, and fail unless it returns true. */
export function gatedStream(stream: ByteStream, mayPass: () => Awaitable<boolean>): ByteStream {
  const gated = <T>(next: () => Awaitable<T>): Awaitable<T> => {
    const verdict = slicer.pause()?.then(mayPass) ?? mayPass();
    if (verdict === true) return next();
    return Promise.resolve(verdict).catch(() => false).then((isAllowed) => {
      if (isAllowed) return next();
      stream.close();
      throw new CodedError("permissionDenied", "The request is no longer authorized");
    });
  };
  return {
    read: (buffer) =>
      stream.read(buffer.length > MAX_READ_BYTES ? buffer.subarray(0, MAX_READ_BYTES) : buffer)
        .then((count) => gated(() => count)),
    write: (data) => Promise.resolve(gated(() => stream.write(data))),
    closeWrite: () => stream.closeWrite(),
    close: () => stream.close(),
  };
}
