// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells whether a load balancer has clients. @module */

import type { Clock } from "../lib/base/clock.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";

/** A balancer is unused this long after its start or its last client. */
const UNUSED_AFTER_MS = 60_000;

export interface Usage {
  /** Serves a connection. One that ends without data, such as a TCP health check, is forgotten. */
  during(client: ByteStream, serve: (tracked: ByteStream) => Promise<void>): Promise<void>;
  isUnused(): boolean;
}

export function trackUsage(clock: Pick<Clock, "nowMs">): Usage {
  let open = 0;
  let usedMs = clock.nowMs();
  return {
    async during(client, serve) {
      let hasSent = false;
      open++;
      try {
        await serve({
          read: async (buffer) => {
            const count = await client.read(buffer);
            hasSent ||= count !== null;
            return count;
          },
          write: (data) => client.write(data),
          closeWrite: () => client.closeWrite(),
          close: () => client.close(),
        });
      } finally {
        open--;
        if (hasSent) usedMs = clock.nowMs();
      }
    },
    isUnused: () => open === 0 && clock.nowMs() - usedMs >= UNUSED_AFTER_MS,
  };
}
