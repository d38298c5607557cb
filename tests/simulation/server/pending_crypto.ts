// SPDX-License-Identifier: AGPL-3.0-or-later

/** Web Crypto works on other threads. Virtual time waits for it, so that a run repeats exactly. @module */

import { nextTick } from "../../../lib/base/tick.ts";

const METHODS = ["digest", "exportKey", "generateKey", "importKey", "sign"] as const;

/** Tracks the calls of `crypto.subtle` until it is disposed. */
export class PendingCrypto implements Disposable {
  /** Results arrive only in {@linkcode settle}, in the order of their calls. Every caller must let time pass. */
  holdsResults = false;
  readonly #calls: { readonly call: Promise<unknown>; readonly release: () => void }[] = [];

  constructor() {
    for (const name of METHODS) {
      Reflect.set(crypto.subtle, name, (...args: unknown[]): Promise<unknown> => {
        const call = Reflect.apply(SubtleCrypto.prototype[name], crypto.subtle, args);
        const { promise, resolve: release } = Promise.withResolvers<void>();
        this.#calls.push({ call, release });
        return this.holdsResults ? promise.then(() => call) : call;
      });
    }
  }

  /** Waits for the calls, and for those that follow from them. */
  async settle(): Promise<void> {
    while (this.#calls.length > 0) {
      const calls = this.#calls.splice(0);
      await Promise.allSettled(calls.map(({ call }) => call));
      for (const { release } of calls) release();
      await nextTick();
    }
  }

  [Symbol.dispose](): void {
    for (const name of METHODS) Reflect.deleteProperty(crypto.subtle, name);
  }
}
