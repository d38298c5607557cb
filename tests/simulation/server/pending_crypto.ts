// SPDX-License-Identifier: AGPL-3.0-or-later

/** Web Crypto works on other threads. Virtual time waits for it, so that a run repeats exactly. @module */

import { nextTick } from "../../../lib/base/tick.ts";

const METHODS = ["digest", "exportKey", "generateKey", "importKey", "sign"] as const;

/** Tracks the calls of `crypto.subtle` until it is disposed. */
export class PendingCrypto implements Disposable {
  readonly #calls: Promise<unknown>[] = [];

  constructor() {
    for (const name of METHODS) {
      Reflect.set(crypto.subtle, name, (...args: unknown[]): Promise<unknown> => {
        const call = Reflect.apply(SubtleCrypto.prototype[name], crypto.subtle, args);
        this.#calls.push(call);
        return call;
      });
    }
  }

  /** Waits for the calls, and for those that follow from them. */
  async settle(): Promise<void> {
    while (this.#calls.length > 0) {
      await Promise.allSettled(this.#calls.splice(0));
      await nextTick();
    }
  }

  [Symbol.dispose](): void {
    for (const name of METHODS) Reflect.deleteProperty(crypto.subtle, name);
  }
}
