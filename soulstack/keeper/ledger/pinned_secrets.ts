// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Caches the secrets of one run. Each is read from Vault once, so that an instance that takes the
 * run over renders the same requests.
 *
 * Rendering is synchronous. A secret that is not cached yet is replaced by a placeholder and
 * recorded. The rendered output is then discarded, and rendered again after the recorded secrets
 * are fetched.
 *
 * @module
 */

import { Secrets } from "../../destiny/secrets.ts";
import { fromJson, type Json } from "../../destiny/value.ts";

/**
 * Returns the fields at a path, `null` if there are none, or a string that says why access is
 * denied.
 */
export type FetchSecret = (path: string) => Promise<Json>;

const FETCHES_AT_ONCE = 16;

/** Returns the cached secrets that a run has read before its first write to Vault. */
export function valuesBeforeWrites(values: Record<string, Json>): Record<string, Json> {
  return Object.fromEntries(Object.entries(values).filter(([key]) => key.startsWith("0 ")));
}

export class PinnedSecrets {
  /** The cached secrets by era and path. A new era starts whenever the run writes to Vault. */
  readonly values: Record<string, Json>;
  readonly #fetch: FetchSecret;
  readonly #lacking = new Map<string, string>();
  #era = 0;

  constructor(fetch: FetchSecret, values: Record<string, Json> = {}) {
    this.#fetch = fetch;
    this.values = values;
  }

  get isLacking(): boolean {
    return this.#lacking.size > 0;
  }

  /** Returns the secrets for one replay of the run from its start. */
  begin(): Secrets {
    this.#era = 0;
    return new Secrets((path, field = "") => {
      const key = `${this.#era} ${path}`;
      const value = this.values[key];
      if (typeof value === "string") return new Error(value);
      if (value !== undefined) return fromJson(value);
      this.#lacking.set(key, path);
      return { [field]: "stand-in" };
    });
  }

  /** Call after the run has written to Vault, so that later reads fetch the secrets again. */
  beginEra(): void {
    this.#era++;
  }

  async fetchLacking(): Promise<void> {
    const lacking = this.#lacking.entries();
    await Promise.all(Array.from({ length: FETCHES_AT_ONCE }, async () => {
      for (const [key, path] of lacking) this.values[key] = await this.#fetch(path);
    }));
    this.#lacking.clear();
  }

  /** Repeats `work` until it has run with all the secrets that it reads. */
  async settle<T>(work: (secrets: Secrets) => T): Promise<T> {
    while (true) {
      try {
        const result = work(this.begin());
        if (!this.isLacking) return result;
      } catch (error) {
        if (!this.isLacking) throw error;
      }
      await this.fetchLacking();
    }
  }
}
