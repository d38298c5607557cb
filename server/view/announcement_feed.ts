// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells a client when data outside the state has changed, so that it reads the data again. @module */

import { type Feed, type Subscription, UpdateThrottle } from "./subscription.ts";

/** What can change: the offline bundles, or the events of one machine or cluster. */
export type Topic = "bundles" | `events/${string}` | `cluster-events/${string}`;

/** Each update costs the client a call, and a booting machine sends dozens of events. */
const REST_MS = 1_000;

/** Passes changes from the parts that make them to the subscriptions. */
export class Announcements {
  readonly #target = new EventTarget();

  announce(topic: Topic): void {
    this.#target.dispatchEvent(new Event(topic));
  }

  /** Sends a number at once, and a larger one after each change. */
  feedOf(topic: Topic, subscription: Subscription): Feed {
    const [pacer, { signal, send }] = [new UpdateThrottle(), subscription];
    let value = 0n;
    return () => {
      this.#target.addEventListener(topic, pacer.wake, { signal });
      return pacer.run(subscription, async () => {
        await send({ case: "announcements", value: ++value });
        return REST_MS;
      });
    };
  }
}
