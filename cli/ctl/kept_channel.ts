// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the connection of a command open for its next step, such as the wait after a write. @module */

import type { Channel } from "../../lib/rpc/client.ts";

/** An open connection keeps the process alive, also that of a command that fails between its steps. */
const IDLE_MS = 2_000;

/** At most one idle connection to the server that the options of a command select. */
export class KeptChannel {
  #idle: { readonly channel: Channel; readonly timer: number } | undefined;

  /** Hands the connection over, if there is one. */
  take(): Channel | undefined {
    const { channel, timer } = this.#idle ?? {};
    this.#idle = undefined;
    clearTimeout(timer);
    return channel;
  }

  keep(channel: Channel): void {
    this.close();
    const timer = Number(setTimeout(() => this.close(), IDLE_MS));
    Deno.unrefTimer(timer);
    this.#idle = { channel, timer };
  }

  close(): void {
    this.take()?.close();
  }
}
