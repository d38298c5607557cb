// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The secrets of one run, each read from Vault once, so that a take-over renders what was sent.
 *
 * Rendering cannot wait. A secret that is not at hand gets a stand-in and is noted; whatever was
 * made meanwhile is thrown away, and made again when all the noted ones are fetched.
 *
 * @module
 */

import { Secrets } from "../../destiny/secrets.ts";
import { fromJson, type Json } from "../../destiny/value.ts";

/** The fields at a path, `null` where there are none, or as a text why they may not be read. */
export type FetchSecret = (path: string) => Promise<Json>;

const FETCHES_AT_ONCE = 16;

export class PinnedSecrets {
  /** By era and path. */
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

  /** For one play of the run from its start. */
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

  /** The run has written to Vault: what it reads from here on is read anew. */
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

  /** The outcome of some work that has had all its secrets. */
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
