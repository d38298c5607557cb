// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Errors and warnings about source files, each with a position and a code. The linter and a run use
 * the same codes.
 *
 * @module
 */

import { visible } from "../../lib/base/control_characters.ts";
import { findNearest } from "../../lib/base/nearest.ts";

/** A position in a source file. Line and column start at 1. */
export interface SourcePosition {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** The path of a refused value in an operator's input, such as `$.users[1].name`. */
  readonly inputPath?: string;
}

/** One error or warning. Programs rely on its code, so a code is never renamed. */
export interface Finding extends SourcePosition {
  readonly severity: "error" | "warning";
  readonly code: string;
  readonly message: string;
}

/** Collects findings without duplicates, which arise when a file is included twice. */
export class Findings {
  readonly #all = new Map<string, Finding>();

  error(place: SourcePosition, code: string, message: string): void {
    this.#add({ ...place, severity: "error", code, message });
  }

  warn(place: SourcePosition, code: string, message: string): void {
    this.#add({ ...place, severity: "warning", code, message });
  }

  #add(finding: Finding): void {
    this.#all.set(formatFinding(finding), finding);
  }

  /** Runs `work` and records the findings of any `SourceError` that it throws. */
  attempt<T>(work: () => T): T | undefined {
    try {
      return work();
    } catch (error) {
      for (const finding of findingsOf(error)) this.#add(finding);
      return undefined;
    }
  }

  /** Returns all findings, sorted by file and position. */
  list(): Finding[] {
    return [...this.#all.values()].sort((a, b) =>
      a.file === b.file ? a.line - b.line || a.column - b.column : a.file < b.file ? -1 : 1
    );
  }

  /** @throws SourceError with all errors, if there is one. */
  throwErrors(): void {
    const errors = this.list().filter(({ severity }) => severity === "error");
    if (errors.length > 0) throw new SourceError(errors);
  }
}

/** Thrown when source files are invalid, or cannot be run with the given values. */
export class SourceError extends Error {
  constructor(readonly findings: readonly Finding[]) {
    super(findings.map(formatFinding).join("\n"));
  }
}

/** Creates a `SourceError` with a single finding. */
export function sourceError(place: SourcePosition, code: string, message: string): SourceError {
  return new SourceError([{ ...place, severity: "error", code, message }]);
}

/** Returns the findings of a `SourceError`. Any other error is a bug and is rethrown. */
export function findingsOf(error: unknown): readonly Finding[] {
  if (error instanceof SourceError) return error.findings;
  throw error;
}

/**
 * Escapes invisible characters and unusual spaces, which make a wrong value look right. Secrets
 * must be masked first, because masking does not recognize the escaped form.
 */
export function showInvisible(message: string): string {
  return message.split("\n").map((line) => visible(line)).join("\n").replace(
    /(?! )[\p{Zs}\p{Default_Ignorable_Code_Point}]/gu,
    (letter) => `\\u${letter.codePointAt(0)?.toString(16).padStart(4, "0")}`,
  );
}

/** Formats a finding as `file:line:column: severity code: message`, which editors can parse. */
export function formatFinding({ file, line, column, severity, code, message }: Finding): string {
  return `${file}:${line}:${column}: ${severity} ${code}: ${
    showInvisible(message).replaceAll("\n", " ")
  }`;
}

/** Like `formatFinding`, but keeps the lines of a program's output at the end of the message. */
export function formatFault(fault: Finding): string {
  const [message = "", ...rest] = showInvisible(fault.message).split("\n");
  return [formatFinding({ ...fault, message }), ...rest].join("\n");
}

/** Returns the position for a finding about a whole file. */
export function startOf(file: string): SourcePosition {
  return { file, line: 1, column: 1 };
}

const MAX_LISTED = 25;
const MAX_COMPARED = 200;

/** Returns advice for an unknown name: the closest match, or the list of valid names. */
export function suggest(name: string, known: Iterable<string>): string {
  const names = Iterator.from(known).take(MAX_COMPARED).toArray();
  const nearest = name.length > MAX_COMPARED ? undefined : findNearest(name, names);
  if (nearest !== undefined) return `did you mean "${nearest}"?`;
  if (names.length === 0) return "none is declared";
  return `choose from ${names.slice(0, MAX_LISTED).join(", ")}${
    names.length > MAX_LISTED ? ", …" : ""
  }`;
}
