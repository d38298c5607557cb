// SPDX-License-Identifier: AGPL-3.0-or-later

/** An HTTP/2 connection of a proxy to an upstream server. @module */

import { FrameReader } from "../../../lib/rpc/http2/frame_reader.ts";
import { Http2Code } from "../../../lib/rpc/http2/frames.ts";
import { type Limits, withLimits } from "../../../lib/rpc/http2/limits.ts";
import { Session } from "../../../lib/rpc/http2/session.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { MAX_REPLY_HEAD_BYTES } from "./exchange.ts";

/** The API server's default. It is assumed, because requests are sent before its settings arrive. */
const MAX_STREAMS = 100;

const LIMITS = withLimits({
  maxHeaderListBytes: MAX_REPLY_HEAD_BYTES,
  maxHeaderBlockBytes: MAX_REPLY_HEAD_BYTES,
  // As in client-go. Silent sessions are checked less often, so a dead one closes after about 65 s.
  keepaliveMs: 30_000,
  keepaliveTimeoutMs: 15_000,
});

/** Requests have no body, and the window of its stream limits what a response buffers. */
const NO_BUDGET = { heldBytes: 0, maxHeldBytes: 0, unsentBytes: 0, maxUnsentBytes: 0 };

/** Starts HTTP/2 as a client. The connection closes after `limits.idleMs` without requests. */
export function startSession(
  stream: ByteStream,
  limits: Partial<Limits>,
  onClosed: () => void,
): Session {
  const session: Session = new Session({
    stream,
    reader: new FrameReader(stream),
    isServer: false,
    limits: { ...LIMITS, ...limits },
    budget: NO_BUDGET,
    events: {
      onClosed,
      onGoaway: (lastStreamId) => {
        session.drain();
        for (const refused of session.streams.values()) {
          if (refused.id <= lastStreamId) continue;
          refused.reset(Http2Code.Cancel);
          refused.events.onReset(Http2Code.RefusedStream);
        }
      },
    },
  });
  void session.run();
  return session;
}

/** Whether a connection takes another request. */
export function hasRoom(session: Session): boolean {
  return !session.draining && session.streams.size < MAX_STREAMS;
}
