// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps what is costly to make from a text, within a bound, for a process that runs for months.
 *
 * @module
 */

/** The same function, which makes each result once until it holds `most` of them. */
export function remembering<T>(most: number, make: (text: string) => T): (text: string) => T {
  const made = new Map<string, { readonly result: T }>();
  return (text) => {
    const entry = made.get(text) ?? { result: make(text) };
    if (made.size >= most) made.clear();
    made.set(text, entry);
    return entry.result;
  };
}
