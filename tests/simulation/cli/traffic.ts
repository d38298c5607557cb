// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts what a client would send over a network. No clock is read, so load changes no figure. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { nextTick } from "../../../lib/base/tick.ts";
import type { Channel, RawStream } from "../../../lib/rpc/client.ts";
import { UpdateSchema, ViewService } from "../../../proto/gen/batuta/view_pb.ts";

/** A client that has made no call for this many turns of the event loop waits for its replies. */
const QUIET_TURNS = 3;

/**
 * Holds calls back until the client can make no more without a reply, and then sends them together,
 * as one round trip.
 */
export class Traffic {
  connections = 0;
  /** The size of all requests and replies. */
  bytes = 0;
  /** For each round trip, its calls with their sizes. */
  readonly rounds: { readonly path: string; bytes: number }[][] = [];
  #held: { readonly call: Traffic["rounds"][number][number]; release(): void }[] = [];
  #unanswered = 0;
  #events = 0;

  /** The calls of each round trip, for a failing test. */
  toString(): string {
    const calls = this.rounds.map((calls, at) =>
      `  ${at + 1}: ${calls.map(({ path, bytes }) => `${path} (${bytes})`).join(", ")}`
    );
    return [
      `${this.connections} connections and ${this.bytes} bytes, in these round trips:`,
      ...calls,
    ].join("\n");
  }

  /** Counts a new connection, and the calls on it. */
  readonly meter = (channel: Channel): Channel => {
    this.connections++;
    const rawStream: Channel["rawStream"] = (path, options) =>
      this.#meterCall(path, channel.rawStream(path, options));
    return {
      ...channel,
      rawStream,
      async rawCall(path, request, options) {
        const call = rawStream(path, options);
        await call.send(request);
        const [reply = new Uint8Array()] = await Array.fromAsync(call.messages);
        return reply;
      },
    };
  };

  #meterCall(path: string, stream: RawStream): RawStream {
    const call = { path: path.replace(/.*\./, ""), bytes: 0 };
    const answered = Promise.withResolvers<void>();
    const count = ({ length }: Uint8Array): void => {
      call.bytes += length;
      this.bytes += length;
      this.#events++;
    };
    async function* read(): AsyncGenerator<Uint8Array> {
      try {
        for await (const message of stream.messages) {
          count(message);
          // A watch never ends, and the first updates of a view precede its answer.
          if (/State\/Watch$/.test(path) || isSynced(path, message)) answered.resolve();
          yield message;
        }
      } finally {
        answered.resolve();
      }
    }
    return {
      ...stream,
      messages: read(),
      cancel: () => {
        answered.resolve();
        stream.cancel();
      },
      send: (request) => {
        count(request);
        call.path += typeIn(request);
        const release = (): void => {
          this.#unanswered++;
          void answered.promise.then(() => this.#unanswered--);
          void stream.send(request);
        };
        if (this.#held.push({ call, release }) === 1) void this.#sendWhenQuiet();
        return Promise.resolve();
      },
    };
  }

  async #sendWhenQuiet(): Promise<void> {
    for (let quiet = 0; quiet < QUIET_TURNS;) {
      const events = this.#events;
      await nextTick();
      quiet = this.#unanswered === 0 && events === this.#events ? quiet + 1 : 0;
    }
    const held = this.#held.splice(0);
    this.rounds.push(held.map(({ call }) => call));
    for (const { release } of held) release();
  }
}

function isSynced(path: string, message: Uint8Array): boolean {
  return path === `/${ViewService.typeName}/Watch` &&
    fromBinary(UpdateSchema, message).content.case === "synced";
}

/** The resource type that a request names. */
function typeIn(request: Uint8Array): string {
  const [, type] = /([A-Z][A-Za-z]+)\.(?:omni|batuta|meta)\./.exec(
    new TextDecoder().decode(request.subarray(0, 200)),
  ) ?? [];
  return type === undefined ? "" : ` ${type}`;
}
