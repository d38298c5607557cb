// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The send interface of a web UI subscription, and the rate-limited loop that drives it.
 *
 * Updates are not queued: a change only wakes the loop, which sends the current state once the
 * browser has read the previous update.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../lib/base/clock.ts";
import type { StateEvent } from "../../lib/cosi/state/state.ts";
import type { Watcher } from "../../lib/cosi/state/watcher.ts";
import type { UpdateSchema } from "../../proto/gen/batuta/view_pb.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";

/** The payload of an Update message. */
export type Content = NonNullable<MessageInitShape<typeof UpdateSchema>["content"]>;

/** The interface through which one subscription sends updates to its session. */
export interface Subscription {
  /** The caller, whose authorization is checked repeatedly while the subscription lasts. */
  readonly caller: Caller;
  readonly signal: AbortSignal;
  readonly clock: Clock;
  /**
   * Sends an update, waiting on backpressure. Throws once the subscription has ended. Bytes must be
   * an encoded Update.
   */
  send(content: Content | Uint8Array): Promise<void>;
}

/** Runs a subscription that has passed its checks, until its signal aborts. */
export type Feed = () => Promise<void>;

const PACE_MS = 250;

/** Repeats a pass after changes, at most four times a second. */
export class UpdateThrottle {
  #woken = Promise.withResolvers<void>();

  /** Asks for another pass. */
  readonly wake = (): void => this.#woken.resolve();

  /**
   * Runs passes until the signal aborts. An expensive pass may return a delay in ms before the next
   * one.
   */
  async run(
    { signal, clock, send }: Subscription,
    pass: () => Promise<number | void>,
  ): Promise<void> {
    signal.addEventListener("abort", this.wake, { once: true });
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      this.#woken = Promise.withResolvers();
      const restMs = await pass() ?? 0;
      if (isFirst) await send({ case: "synced", value: true });
      await clock.sleep(Math.max(PACE_MS, restMs), signal);
      await this.#woken.promise;
    }
  }
}

/** Consumes the events of a watch immediately, so that the watch never falls behind. */
export function listen(watcher: Watcher, hear: (event: StateEvent) => void): void {
  watcher.onReady = () => {
    for (let events = watcher.take(); events; events = watcher.take()) events.forEach(hear);
  };
  watcher.onReady();
}
