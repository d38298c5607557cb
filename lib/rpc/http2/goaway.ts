// SPDX-License-Identifier: AGPL-3.0-or-later

/** How a client handles the GOAWAY of its peer. @module */

import { Http2Code } from "./frames.ts";
import type { Session } from "./session.ts";

/** Resets the streams that, according to the peer's GOAWAY, were not processed. */
export function refuseAbove(session: Session, lastStreamId: number): void {
  for (const stream of [...session.streams.values()]) {
    if (stream.id <= lastStreamId) continue;
    session.forget(stream, true);
    stream.release();
    stream.events.onReset(Http2Code.RefusedStream);
  }
}
