// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Interfaces for the editor's completion, hover help and error markers, independent of CodeMirror.
 *
 * @module
 */

import { detailOf, formatError } from "../../../lib/base/errors.ts";

/** An error in a text. Line and column start at 1. */
export interface Problem {
  readonly message: string;
  readonly line?: number | undefined;
  readonly column?: number | undefined;
}

/** A completion item. */
export interface Suggestion {
  readonly label: string;
  readonly detail: string;
  /** The text to insert. */
  readonly text: string;
}

/** Completion and hover help for one kind of document. */
export interface Assistance {
  /** Returns completions that replace the text between `from` and `offset`. */
  suggest(text: string, offset: number): { from: number; options: readonly Suggestion[] };
  /** Returns a heading and help lines for the word at `offset`, or nothing if it is unknown. */
  describe(text: string, offset: number): readonly string[];
}

/**
 * Converts an error to a problem, using its details `line` and `column`. The detail `problem` is the
 * message without the position, which the editor shows next to the message.
 */
export function problemsOf(error: unknown): Problem[] {
  return [{
    message: String(detailOf(error, "problem") ?? formatError(error)),
    line: Number(detailOf(error, "line")) || undefined,
    column: Number(detailOf(error, "column")) || undefined,
  }];
}
