// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the loop that sends requests to agents and stores their replies. The loop runs immediately
 * on a notification, and otherwise at the polling interval.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { systemClock } from "../../../lib/base/clock.ts";
import {
  ApplyRequestSchema,
  type FromSoul,
  type PluginRequest,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { FILE_DOWNLOAD } from "../../destiny/modules/file_streams.ts";
import type { Backends } from "../backends.ts";
import { Notifier, repeat } from "../cluster/notifier.ts";
import { CHANNELS } from "../cluster/channels.ts";
import { nameOf } from "../ledger/ledger.ts";
import { PluginExecutables } from "../sources/plugin_executables.ts";
import { StreamedFiles } from "../../ssh/streamed_files.ts";
import { runLedger } from "../store/run_ledger.ts";
import type { Seal } from "../ledger/seal.ts";
import { type Link, Sender } from "../ledger/sender.ts";
import { FileOffers } from "./file_offers.ts";

export class Exchange {
  readonly sender: Sender;
  readonly #backends: Backends;
  readonly #bell = new Notifier();
  readonly #seal: Seal;
  readonly #plugins: PluginExecutables;
  readonly #files = new StreamedFiles();
  readonly #offers: FileOffers;
  /** The agents that wait for a part of a plug-in or file. Each gets one part at a time. */
  readonly #downloading = new WeakSet<Link>();

  constructor(backends: Backends, seal: Seal) {
    [this.#backends, this.#seal] = [backends, seal];
    this.#plugins = new PluginExecutables(backends.catalogue.git);
    this.#offers = new FileOffers(backends, seal);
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
    if (message.payload.case === "pluginRequest") {
      return void this.#sendPlugin(link, message.payload.value);
    }
    this.sender.receive(link, message);
    this.#bell.ring();
  }

  /** The agent repeats a request that gets no answer. */
  async #sendPlugin(link: Link, request: PluginRequest): Promise<void> {
    const [{ sql, log }, { sid }, { applyId: run, passage }] = [this.#backends, link, request];
    const name = nameOf({ run, sid, passage });
    if (!link.known.has(name) || this.#downloading.has(link)) return;
    this.#downloading.add(link);
    try {
      if (request.sha256.startsWith(FILE_DOWNLOAD)) {
        const find = await this.#offers.finderFor(link, { run, sid, passage });
        const value = await this.#files.answer(request, find);
        return link.send({ payload: { case: "pluginChunk", value } });
      }
      const [row] = await sql`
        select sealed_body from run_requests
        where (run, sid, passage) = (${run}, ${sid}, ${passage}) and status = 'dispatched'`;
      const tasks = row
        ? fromBinary(ApplyRequestSchema, this.#seal.open(name, row.sealed_body)).tasks
        : [];
      link.send({
        payload: { case: "pluginChunk", value: await this.#plugins.answer(request, tasks) },
      });
    } catch (error) {
      log.warn("failed to send a plug-in or file", { host: sid, run, error });
    } finally {
      this.#downloading.delete(link);
    }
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
    using _ = this.#plugins;
    using _files = this.#files;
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
