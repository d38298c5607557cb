// SPDX-License-Identifier: AGPL-3.0-or-later

/** Looks at the first byte of a stream, to tell protocols apart on one port. @module */

import { setListeningTimeout } from "../../base/event_loop_lag.ts";
import type { ByteStream } from "./stream.ts";

/** A stream that still yields its first byte. */
export interface PeekedStream extends ByteStream {
  /** Absent if the peer has closed the stream, or sent nothing in time. */
  readonly firstByte: number | undefined;
}

/** Waits for the first byte, and closes the stream if none comes within the time. */
export async function peekFirstByte(stream: ByteStream, timeoutMs: number): Promise<PeekedStream> {
  const first = new Uint8Array(1);
  const cancelTimeout = setListeningTimeout(() => stream.close(), timeoutMs);
  const count = await stream.read(first).catch(() => null).finally(cancelTimeout);
  let isUnread = count !== null;
  const whenReadable = stream.whenReadable?.bind(stream);
  return {
    firstByte: isUnread ? first[0] : undefined,
    read(buffer) {
      if (!isUnread) return stream.read(buffer);
      isUnread = false;
      buffer.set(first);
      return Promise.resolve(1);
    },
    ...whenReadable && { whenReadable: () => isUnread ? Promise.resolve() : whenReadable() },
    write: (data) => stream.write(data),
    closeWrite: () => stream.closeWrite(),
    close: () => stream.close(),
  };
}
