// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Remembers where an empty value became part of a string. `/srv/${ name }` with an empty name is
 * indistinguishable from `/srv/`, and may pass through variables, loop items and the input of a
 * destiny before a module takes it as a path. Like secrets, such strings are tracked by value.
 *
 * @module
 */

import type { Parsed } from "./parse.ts";

/** Unicode noncharacters that stand for an empty value, and for an empty result of a task. */
const [EMPTY, EMPTY_RESULT] = ["\ufdd0", "\ufdd1"];
const MARKS = /[\ufdd0\ufdd1]/g;
const MARKED_SEGMENT = /(?:^|\/)[\ufdd0\ufdd1]+(?:\/|$)/;
const OPTIONAL_PREFIX = /^\ufdd0+(?=\/+[^/])/;
const MAX_PATH_LENGTH = 4096;

export function withoutMarks(text: string): string {
  return text.replace(MARKS, "");
}

/** The strings in which an empty value has left an empty path segment. */
export class EmptyValues {
  readonly #marked = new Map<string, string>();
  readonly #outer: EmptyValues | undefined;

  /** The parameters of a task have their own instance, so that they do not affect other tasks. */
  constructor(outer?: EmptyValues) {
    this.#outer = outer;
  }

  /** Returns a string that an expression uses, with a mark in place of each empty value. */
  mark(text: string, { reads }: Parsed): string {
    if (text !== "") return this.#find(text);
    return reads.some(({ path }) => /^registers?$/.test(path[0])) ? EMPTY_RESULT : EMPTY;
  }

  /** Records a string together with the same string built from marked parts. */
  record(text: string, marked: string): void {
    if (text.length > MAX_PATH_LENGTH || !text.includes("/")) return;
    if (!MARKED_SEGMENT.test(marked.trim()) || withoutMarks(marked) !== text) return;
    // A folded YAML string ends with a line end, which its user trims.
    this.#marked.set(text, marked).set(text.trim(), marked.trim());
  }

  /**
   * Returns the path with `<empty>` in place of an empty segment, if it has one. With
   * `allowsPrefix`, `${ root }/etc` may have an empty root, unless that is the result of a task.
   */
  showEmptySegment(path: string, allowsPrefix: boolean): string | undefined {
    const marked = allowsPrefix ? this.#find(path).replace(OPTIONAL_PREFIX, "") : this.#find(path);
    return MARKED_SEGMENT.test(marked) ? marked.replace(MARKS, "<empty>") : undefined;
  }

  #find(text: string): string {
    if (text.length > MAX_PATH_LENGTH) return text;
    return this.#marked.get(text) ?? (this.#outer ? this.#outer.#find(text) : text);
  }
}
