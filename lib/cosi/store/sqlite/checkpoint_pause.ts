// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a backup process ask the running server to pause SQLite checkpoints.
 *
 * A copy is consistent only if the write-ahead log does not restart during it, and a busy server
 * restarts the log every few seconds. The request is a marker file next to the state file, so it
 * needs only write access to the directory. It expires unless it is renewed, so a killed backup
 * process does no harm.
 *
 * @module
 */

import { statSync } from "node:fs";

/** How long the marker file stays valid after it was created or renewed. */
const VALID_MS = 20_000;

/** How often the server checks for the marker file. */
const POLL_INTERVAL_MS = 100;

function markerPath(path: string): string {
  return `${path}.copying`;
}

/** The server's side: detects the marker file. */
export class CheckpointPauseWatcher {
  readonly #path: string;
  #lookAtMs = 0;
  #isCopied = false;

  /** @param path The state file. */
  constructor(path: string) {
    this.#path = markerPath(path);
  }

  /** Whether a backup is copying the file. Cheap enough to call on every commit. */
  isCopied(): boolean {
    const nowMs = performance.now();
    if (nowMs < this.#lookAtMs) return this.#isCopied;
    this.#lookAtMs = nowMs + POLL_INTERVAL_MS;
    const hold = statSync(this.#path, { throwIfNoEntry: false });
    return this.#isCopied = hold !== undefined && Date.now() - hold.mtimeMs < VALID_MS;
  }
}

/** The backup process's side: creates, renews and removes the marker file. */
export class CheckpointPause {
  readonly #path: string;
  #renewAtMs = 0;

  /** @param path The state file. */
  constructor(path: string) {
    this.#path = markerPath(path);
  }

  /** Creates or renews the marker. Call it at least every few seconds; extra calls do nothing. */
  async renew(): Promise<void> {
    const nowMs = performance.now();
    if (nowMs < this.#renewAtMs) return;
    this.#renewAtMs = nowMs + VALID_MS / 5;
    // Without write access, copy without the marker. At worst the copy fails under load.
    await Deno.writeTextFile(this.#path, "", { mode: 0o600 }).catch(() => {});
  }

  async release(): Promise<void> {
    await Deno.remove(this.#path).catch(() => {});
  }
}
