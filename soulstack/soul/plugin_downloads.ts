// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the sender of a request for a plug-in or a large file, part by part. @module */

import type { PluginChunk, PluginRequest } from "../../proto/gen/soul/keeper_pb.ts";
import { FILE_DOWNLOAD } from "../destiny/modules/file_streams.ts";
import { failure } from "./host/failure.ts";

type Wanted = Omit<PluginRequest, "$typeName">;

/** A request or its answer is lost when the stream breaks. */
const REPEAT_MS = 10_000;
const MAX_REPEAT_MS = 300_000;

/** An agent runs one task at a time, so it waits for at most one part. */
export class PluginDownloads {
  readonly #ask: (request: Wanted) => void;
  #onChunk: ((chunk: PluginChunk) => void) | undefined;
  #repeatMs = REPEAT_MS;
  readonly #closed = new AbortController();

  constructor(ask: (request: Wanted) => void) {
    this.#ask = ask;
  }

  receive(chunk: PluginChunk): void {
    this.#onChunk?.(chunk);
  }

  /** Fails the current and all later downloads, because no part can arrive any more. */
  close(): void {
    this.#closed.abort(failure("transfer_failed", "The connection ended during a transfer"));
  }

  async *read(plugin: Omit<Wanted, "offset">, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    this.#repeatMs = REPEAT_MS;
    const stop = AbortSignal.any([signal, this.#closed.signal]);
    for (let offset = 0;;) {
      const { data, isLast, error } = await this.#fetch({ ...plugin, offset }, stop);
      if (error && plugin.sha256.startsWith(FILE_DOWNLOAD)) {
        throw failure("transfer_failed", `Cannot receive the file: ${error}`);
      }
      if (error) throw failure("plugin_missing", `Cannot download the plug-in: ${error}`);
      yield data;
      if (isLast) return;
      offset += data.length;
    }
  }

  async #fetch(wanted: Wanted, signal: AbortSignal): Promise<PluginChunk> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<PluginChunk>();
    this.#onChunk = (chunk) => {
      if (chunk.sha256 !== wanted.sha256) return;
      if (chunk.offset === wanted.offset) return resolve(chunk);
      // A part came twice, so the connection is slow, and more repetitions would congest it.
      this.#repeatMs = Math.min(2 * this.#repeatMs, MAX_REPEAT_MS);
    };
    const timer = setInterval(() => this.#ask(wanted), this.#repeatMs);
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort);
    try {
      this.#ask(wanted);
      return await promise;
    } finally {
      clearInterval(timer);
      signal.removeEventListener("abort", abort);
    }
  }
}
