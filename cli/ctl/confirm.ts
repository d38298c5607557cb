// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the user to confirm a destructive command. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { oneLine } from "../../lib/base/words.ts";
import { sanitize } from "../output_write.ts";
import { findTerminal, peekInput } from "../terminal.ts";
import type { Terminal } from "../terminal_access.ts";

/** The option `--yes`. */
export interface ConfirmOptions {
  readonly yes?: boolean | undefined;
}

/** A question for the user. */
export interface Confirmation {
  /** Such as `Delete cluster "prod"?`. */
  readonly question: string;
  /** The effects of the command, shown before the question. */
  readonly effects?: readonly string[];
  /** A name that the user must type instead of "y", before a large loss of data. */
  readonly name?: string | undefined;
}

/** Whether {@linkcode confirm} will ask, so that a command can skip computing its effects. */
export function willAsk({ yes }: ConfirmOptions): boolean {
  return yes !== true && findTerminal() !== undefined;
}

function write(terminal: Terminal | undefined, text: string): void {
  const bytes = new TextEncoder().encode(sanitize(text));
  for (let at = 0, written = 1; terminal && written > 0 && at < bytes.length; at += written) {
    written = terminal.writeSync(bytes.subarray(at));
  }
}

/** Shows a text where the next question will appear, or else on standard error. */
export function showBeforeQuestion(text: string, options: ConfirmOptions): void {
  if (willAsk(options)) write(findTerminal(), `${text}\n`);
  else console.error(text);
}

function canceled(): CodedError {
  return new CodedError("cancelled", "Canceled: nothing was changed");
}

/** Throws `cancelled` if standard input answers "n", also where the command would not ask. */
export function checkNotDeclined({ yes }: ConfirmOptions): void {
  if (yes !== true && /^\s*no?[ \t]*(?:\r?\n|$)/i.test(peekInput())) throw canceled();
}

/**
 * Shows the effects and asks on the terminal, even if input or output is redirected. With `--yes`
 * or without a terminal, nothing is asked. The event loop runs meanwhile, because the server closes a
 * connection that does not answer its keepalive.
 *
 * @throws CodedError `cancelled` unless the user agrees.
 */
export async function confirm(confirmation: Confirmation, options: ConfirmOptions): Promise<void> {
  await confirmOrChoose(confirmation, options);
}

/** {@linkcode confirm} with a second way to agree. Returns whether the user has typed that word. */
export async function confirmOrChoose(
  { question, effects = [], name }: Confirmation,
  options: ConfirmOptions,
  word?: string,
): Promise<boolean> {
  checkNotDeclined(options);
  const terminal = options.yes ? undefined : findTerminal();
  if (terminal === undefined) return false;
  for (const effect of effects) write(terminal, `  ${oneLine(effect)}\n`);
  const hint = name === undefined ? `[${word ? `${word}/` : ""}y/N]` : `Type "${name}" to confirm:`;
  write(terminal, oneLine(`${question} ${hint} `));
  const line = new Uint8Array(4096);
  const answer = new TextDecoder().decode(line.subarray(0, await terminal.read(line) ?? 0)).trim();
  if (name === undefined && answer.toLowerCase() === word) return true;
  if (name === undefined ? !/^y(?:es)?$/i.test(answer) : answer !== name) throw canceled();
  return false;
}
