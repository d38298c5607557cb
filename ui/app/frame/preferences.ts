// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a person has chosen, kept by their browser. @module */

import type { KeyChoices } from "../../core/hooks/keyboard.ts";

/** Look and keys. */
export interface Preferences extends KeyChoices {
  readonly theme: string;
  readonly density: string;
}

const NAME = "batuta.preferences";
const USUAL: Preferences = {
  theme: "system",
  density: "comfortable",
  hasLetters: true,
  instead: {},
};

/** The stored ones; the usual ones where the browser keeps nothing. */
export function readPreferences(): Preferences {
  try {
    return { ...USUAL, ...JSON.parse(localStorage.getItem(NAME) ?? "{}") };
  } catch {
    return USUAL;
  }
}

/** Stores them. */
export function keepPreferences(preferences: Preferences): void {
  try {
    localStorage.setItem(NAME, JSON.stringify(preferences));
  } catch {
    // They hold for this visit.
  }
}
