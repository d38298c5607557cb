// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the loop that sends requests to agents and stores their replies. The loop runs immediately
 * on a notification, and otherwise at the polling interval.
 *
 * @module
 */

import { systemClock } from "../../../base/clock.ts";
import type { FromSoul } from "../../../proto/gen/soul/keeper_pb.ts";
import type { Backends } from "../backends.ts";
import { Notifier, repeat } from "../cluster/notifier.ts";
import { CHANNELS } from "../cluster/channels.ts";
import { runLedger } from "../store/run_ledger.ts";
import type { Seal } from "../ledger/seal.ts";
import { type Link, Sender } from "../ledger/sender.ts";

export class Exchange {
  readonly sender: Sender;
  readonly #backends: Backends;
  readonly #bell = new Notifier();

  constructor(backends: Backends, seal: Seal) {
    this.#backends = backends;
    this.sender = new Sender(
      runLedger(backends.sql),
      seal,
      (runs) => backends.signals.send(CHANNELS.answered, [...runs].join(" ")),
    );
  }

  attach(link: Link): void {
    this.sender.attach(link);
    this.#bell.ring();
  }

  receive(link: Link, message: FromSoul): void {
    this.sender.receive(link, message);
    this.#bell.ring();
  }

  /** Waits until no task runs over SSH, for at most `timings.drain`. */
  async drain(): Promise<void> {
    const { log, config: { timings } } = this.#backends;
    const untilMs = performance.now() + timings.drain;
    if (this.sender.drain()) return;
    log.info("waiting for the tasks that run over SSH", { durationMs: timings.drain });
    this.#bell.ring();
    while (!this.sender.drain() && performance.now() < untilMs) await systemClock.sleep(50);
  }

  async work(signal: AbortSignal): Promise<void> {
    const [{ log, signals, config: { timings } }, bell] = [this.#backends, this.#bell];
    let reviewMs = 0;
    const subscriptions = [
      signals.on(CHANNELS.summons, bell.ring),
      signals.on(CHANNELS.review, () => {
        reviewMs = 0;
        bell.ring();
      }),
    ];
    await repeat({ log, signal }, {
      failure: "failed to exchange requests with agents",
      everyMs: timings.look,
      bell,
    }, () => {
      const isReview = performance.now() >= reviewMs;
      if (isReview) reviewMs = performance.now() + timings.look / 2;
      return this.sender.step(isReview);
    });
    for (const unsubscribe of subscriptions) unsubscribe();
  }
}
