// SPDX-License-Identifier: AGPL-3.0-or-later

/** Delays the timeout or the cancellation of a task while a step runs that must not be cut. @module */

/** After this time, such a step is taken to hang, and is stopped like any other. */
const FINISH_WITHIN_MS = 15 * 60_000;

export class Interruption implements Disposable {
  readonly #own = new AbortController();
  readonly #outer: AbortSignal;
  #isDelaying = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(outer: AbortSignal) {
    this.#outer = outer;
    outer.addEventListener("abort", this.#follow);
    this.#follow();
  }

  /** Aborts with the outer signal, but not during `delayFor`. */
  get signal(): AbortSignal {
    return this.#own.signal;
  }

  async delayFor<T>(work: () => T): Promise<Awaited<T>> {
    this.#isDelaying = true;
    try {
      return await work();
    } finally {
      this.#isDelaying = false;
      this.#follow();
    }
  }

  readonly #follow = (): void => {
    if (!this.#outer.aborted) return;
    if (this.#isDelaying) this.#timer = setTimeout(() => this.#own.abort(), FINISH_WITHIN_MS);
    else this.#own.abort();
  };

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#outer.removeEventListener("abort", this.#follow);
  }
}
