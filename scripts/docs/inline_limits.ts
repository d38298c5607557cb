// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the values of timers and limits into the sentences of the manual. @module */

import { listFiles, readFiles } from "../tree.ts";
import { type Limit, readLimits } from "./limits.ts";

/** A link to the table of limits, whose title names a constant. */
const LINK = /\[[^[\]]*\](\([./\w]*limits\.md "([\w.]+)"\))/g;

/**
 * Replaces the text of each such link with the constant's value.
 *
 * @throws Error unless exactly one published limit has that name.
 */
export function fillLimits(text: string, limits: readonly Limit[]): string {
  return text.replace(LINK, (_, target: string, name: string) => {
    const [limit, ...others] = limits.filter((limit) => limit.name === name);
    if (limit === undefined) throw new Error(`No constant ${name} has a limit tag`);
    if (others.length > 0) throw new Error(`Several limits are named ${name}: rename one`);
    return `[${limit.value}]${target}`;
  });
}

/** Returns the new text of each page that has an outdated value. */
export function renderInlineLimits(): Map<string, string> {
  const limits = readLimits();
  const outdated = new Map<string, string>();
  for (const [file, text] of readFiles(listFiles().filter((file) => /^docs\/.*\.md$/.test(file)))) {
    try {
      const filled = fillLimits(text, limits);
      if (filled !== text) outdated.set(file, filled);
    } catch (cause) {
      throw new Error(`Cannot write the limits into ${file}`, { cause });
    }
  }
  return outdated;
}
