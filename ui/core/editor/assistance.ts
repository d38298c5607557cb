// SPDX-License-Identifier: AGPL-3.0-or-later

/** How an editor learns what its text means. None of it knows CodeMirror. @module */

import { formatError } from "../../../base/errors.ts";

/** A mistake in a text; line and column count from 1. */
export interface Problem {
  readonly message: string;
  readonly line?: number | undefined;
  readonly column?: number | undefined;
}

/** What may be written at a place. */
export interface Suggestion {
  readonly label: string;
  readonly detail: string;
  /** What is inserted. */
  readonly text: string;
}

/** The knowledge of one kind of text. */
export interface Assistance {
  /** What may stand in the place of the text from `from` to the offset. */
  suggest(text: string, offset: number): { from: number; options: readonly Suggestion[] };
  /** A heading and sentences about the word at an offset; none where nothing is known. */
  describe(text: string, offset: number): readonly string[];
}

/** An error as a problem at the last place that it names, which is the most exact one. */
export function problemsOf(error: unknown): Problem[] {
  const message = formatError(error);
  const [, line, column] =
    [...message.matchAll(/\b(?:line |at L)(\d+)(?:(?:, column |\.C)(\d+))?/g)].at(-1) ?? [];
  return [{ message, line: Number(line) || undefined, column: Number(column) || undefined }];
}
