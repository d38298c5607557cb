// SPDX-License-Identifier: AGPL-3.0-or-later

/** Delivers new log lines of a machine to the clients that follow its log. @module */

import { CodedError } from "../../lib/base/errors.ts";

/** A line of a machine's log. */
export interface LogLine {
  readonly text: string;
  /** When the line arrived, by the server's clock; the machine's clock may be wrong. */
  readonly receivedMs: number;
}

/** One client's subscription to the new lines of a log. */
export interface LineFeed extends Disposable {
  /**
   * Yields new lines in order until the signal aborts. Throws `resourceExhausted` if the queue
   * overflows.
   */
  lines(signal: AbortSignal): AsyncIterable<LogLine>;
}

/** The log subscriptions of all machines. */
export interface LineFeeds {
  open(machine: string): LineFeed;
  offer(machine: string, line: LogLine): void;
}

/** The maximum number of queued lines per follower. A booting machine prints a few thousand. */
const WAITING_LINES = 10_000;

interface Follower {
  readonly waiting: LogLine[];
  isOverrun: boolean;
  wake: () => void;
}

/** Creates an empty set of followers. */
export function createLineFeeds(): LineFeeds {
  const followers = new Map<string, Set<Follower>>();
  return {
    open: (machine) => {
      const follower: Follower = { waiting: [], isOverrun: false, wake: () => {} };
      const ofMachine = followers.get(machine) ?? new Set();
      followers.set(machine, ofMachine.add(follower));
      return {
        lines: (signal) => linesOf(follower, signal),
        [Symbol.dispose]: () => {
          ofMachine.delete(follower);
          if (ofMachine.size === 0) followers.delete(machine);
        },
      };
    },
    offer: (machine, line) => {
      for (const follower of followers.get(machine) ?? []) {
        if (follower.waiting.length >= WAITING_LINES) follower.isOverrun = true;
        else follower.waiting.push(line);
        follower.wake();
      }
    },
  };
}

async function* linesOf(follower: Follower, signal: AbortSignal): AsyncGenerator<LogLine> {
  // Use a single abort listener instead of one per wait, because a log may be followed for days.
  const onAbort = (): void => follower.wake();
  signal.addEventListener("abort", onAbort);
  try {
    while (!signal.aborted) {
      if (follower.isOverrun) {
        throw new CodedError(
          "resourceExhausted",
          "Cannot follow the log: the reader is too slow and has fallen behind the machine's new log lines",
        );
      }
      yield* follower.waiting.splice(0);
      if (follower.waiting.length > 0 || signal.aborted || follower.isOverrun) continue;
      const { promise, resolve } = Promise.withResolvers<void>();
      follower.wake = resolve;
      await promise;
    }
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}
