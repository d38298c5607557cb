// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets the unary calls of a port finish at shutdown. Streams may never end, so they do not count. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { CallObserver } from "../../lib/rpc/grpc/call_observer.ts";

export interface RunningCalls {
  /** Must observe every call of the port. */
  readonly observer: CallObserver;
  /** Throws `unavailable` after `finish`. */
  admit(): void;
  /** Refuses new calls, and waits at most this long for the running ones. */
  finish(timeoutMs: number): Promise<void>;
}

/** Adds the counting of calls to an observer. */
export function trackRunningCalls(inner: CallObserver): RunningCalls {
  let running = 0;
  let finished: AbortController | undefined;
  return {
    observer: {
      ...inner,
      callStarted(method) {
        if (method.type === "unary") running++;
        inner.callStarted?.(method);
      },
      callEnded(method, code, durationMs) {
        if (method.type === "unary" && --running === 0) finished?.abort();
        inner.callEnded?.(method, code, durationMs);
      },
    },
    admit() {
      if (finished === undefined) return;
      throw new CodedError("unavailable", "Cannot serve: the server is stopping; try again");
    },
    async finish(timeoutMs) {
      finished ??= new AbortController();
      if (running > 0) await systemClock.sleep(timeoutMs, finished.signal);
    },
  };
}
