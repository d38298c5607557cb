// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the questions of a server's set-up. @module */

import { CodedError } from "../../lib/base/errors.ts";

/** Whether a user can see a question and answer it. */
export function isOnTerminal(): boolean {
  return Deno.stdin.isTerminal() && Deno.stderr.isTerminal();
}

/** Returns the answer, or `undefined` at the end of the input. */
export function readAnswer(question: string): string | undefined {
  Deno.stderr.writeSync(new TextEncoder().encode(`${question} `));
  const line = new Uint8Array(4096);
  const length = Deno.stdin.readSync(line);
  return length === null ? undefined : new TextDecoder().decode(line.subarray(0, length)).trim();
}

/** Asks before any file is written. The end of the input cancels the set-up. */
export function askOnTerminal(question: string): string {
  const answer = readAnswer(question);
  if (answer === undefined) throw new CodedError("cancelled", "Canceled: nothing was written");
  return answer;
}
