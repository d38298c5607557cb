// SPDX-License-Identifier: AGPL-3.0-or-later

/** Which shortcut a key means. Letters can be changed or switched off (WCAG 2.1.4). @module */

import { type Cell, createCell } from "../connection/store.ts";

/** What keys do, by their usual names: `x`, `Escape`, or two after another as `g m`. */
export type Bindings = Readonly<Record<string, (() => void) | undefined>>;

/** What a person has chosen. */
export interface KeyChoices {
  readonly hasLetters: boolean;
  /** The key that is pressed instead of a usual one. */
  readonly instead: Readonly<Record<string, string>>;
}

/** The shortcuts of a tab. */
export interface Keyboard {
  readonly choices: Cell<KeyChoices>;
  /** Later bindings go first; a fallback goes last. The result removes them. */
  bind(bindings: () => Bindings, isFallback?: boolean): () => void;
  /** Says whether the key meant something. */
  press(key: string, atMs: number): boolean;
}

/** How long the first of two keys waits for the second. */
const SEQUENCE_MS = 2_000;

/** Creates one without bindings. */
export function createKeyboard(): Keyboard {
  const choices = createCell<KeyChoices>({ hasLetters: true, instead: {} });
  let layers: (() => Bindings)[] = [];
  let first: { key: string; atMs: number } | undefined;
  return {
    choices,
    bind(bindings, isFallback = false) {
      layers = isFallback ? [...layers, bindings] : [bindings, ...layers];
      return () => void (layers = layers.filter((other) => other !== bindings));
    },
    press(key, atMs) {
      const { hasLetters, instead } = choices.get();
      if (key === "Shift" || key.length === 1 && !hasLetters) return false;
      const pressed = first && atMs - first.atMs < SEQUENCE_MS ? `${first.key} ${key}` : key;
      first = undefined;
      for (const [usual, run] of layers.flatMap((layer) => Object.entries(layer()))) {
        const keys = instead[usual] ?? usual;
        if (run === undefined) continue;
        if (keys === pressed) run();
        else if (keys.startsWith(`${pressed} `)) first = { key, atMs };
        else continue;
        return true;
      }
      return false;
    },
  };
}

/** The name of a key. A letter of another alphabet counts as the Latin one in its place. */
export function keyOf({ key, code }: { readonly key: string; readonly code: string }): string {
  return /^(?!\p{sc=Latin})\p{L}$/u.test(key) && code.startsWith("Key")
    ? code.slice(3).toLowerCase()
    : key;
}
