// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Prefers AES-GCM for uploads, unless the SSH configuration sets the ciphers of the host. With
 * OpenSSH's first choice, ChaCha20-Poly1305, an upload costs `ssh` nearly twice the CPU time.
 *
 * @module
 */

import type { AgentProcess } from "./connection.ts";

const PREFERRED = "aes256-gcm@openssh.com";

/** The time for `ssh -G`, which may resolve names and run the commands of `Match exec`. */
const TIMEOUT_MS = 5000;

export class Ciphers {
  readonly #startSsh: (args: string[]) => AgentProcess;
  #builtIn: Promise<string[]> | undefined;

  constructor(startSsh: (args: string[]) => AgentProcess) {
    this.#startSsh = startSsh;
  }

  /**
   * Returns the flags to add to the arguments of `ssh`. They only reorder its built-in ciphers.
   * This costs a process, so call it only if an upload is likely.
   */
  async flagsFor(args: readonly string[], signal: AbortSignal): Promise<string[]> {
    const [builtIn, configured] = await Promise.all([
      this.#builtIn ??= this.#read(["-F", "/dev/null", "host"]),
      this.#read(args, signal),
    ]);
    if (configured.join() !== builtIn.join() || !builtIn.includes(PREFERRED)) return [];
    return [`-oCiphers=${[...new Set([PREFERRED, ...builtIn])].join()}`];
  }

  /** Returns the ciphers that `ssh` would offer with these arguments, or none if it does not say. */
  async #read(args: readonly string[], signal?: AbortSignal): Promise<string[]> {
    const process = this.#startSsh(["-G", ...args]);
    const kill = () => process.kill();
    const limit = setTimeout(kill, TIMEOUT_MS);
    signal?.addEventListener("abort", kill);
    const [text] = await Promise.all([
      new Response(process.stdout).text().catch(() => ""),
      process.stdin.close().catch(() => {}),
      process.exit,
    ]);
    clearTimeout(limit);
    signal?.removeEventListener("abort", kill);
    return /^ciphers (\S+)/m.exec(text)?.[1]?.split(",") ?? [];
  }
}
