// SPDX-License-Identifier: AGPL-3.0-or-later

/** Listens on a load balancer's port, and tries again while that fails. @module */

import type { Clock } from "../lib/base/clock.ts";
import { formatError } from "../lib/base/errors.ts";
import type { Logger } from "../lib/base/log.ts";
import { backoffMs } from "../lib/base/retry.ts";
import type { IncomingStream, StreamListener } from "../lib/rpc/stream/stream.ts";

const LISTEN_BACKOFF = { initialMs: 1_000, maximumMs: 60_000 };

/** The state of a port. */
export interface Listening {
  isListening(): boolean;
  /** Why the last attempt failed; empty if it did not. */
  error(): string;
}

interface Host {
  readonly net: { listen(port: number): Promise<StreamListener> };
  readonly clock: Clock;
  readonly log: Logger;
}

interface Owner {
  /** Names the port in the log. */
  readonly id: string;
  accept(incoming: IncomingStream): void;
  onChange(): void;
  readonly signal: AbortSignal;
}

/** Accepts connections until the signal aborts. */
export function keepListening(
  port: number,
  { net, clock, log }: Host,
  { id, accept, onChange, signal }: Owner,
): Listening {
  let isListening = false;
  let lastError = "";
  const serve = async (listener: StreamListener): Promise<void> => {
    if (signal.aborted) return listener.close();
    const close = (): void => listener.close();
    signal.addEventListener("abort", close, { once: true });
    [isListening, lastError] = [true, ""];
    onChange();
    try {
      for await (const incoming of listener) accept(incoming);
    } finally {
      signal.removeEventListener("abort", close);
      isListening = false;
      onChange();
    }
  };
  const serveUntilStopped = async (): Promise<void> => {
    for (let attempt = 1; !signal.aborted; attempt++) {
      try {
        await serve(await net.listen(port));
        attempt = 0;
      } catch (error) {
        log.warn("kubernetes API load balancer cannot listen on its port; retrying", {
          id,
          attempt,
          error,
        });
        lastError = formatError(error);
        if (attempt <= 1) onChange();
      }
      await clock.sleep(backoffMs(Math.max(attempt, 1), LISTEN_BACKOFF), signal);
    }
  };
  void serveUntilStopped();
  return { isListening: () => isListening, error: () => lastError };
}
