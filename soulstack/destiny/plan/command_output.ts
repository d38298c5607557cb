// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the part of a command's output that may be shown, and masks the run's secrets. @module */

import { Buffer } from "node:buffer";
import type { Secrets } from "../secrets.ts";
import type { Job } from "./host_progress.ts";
import type { Result } from "./results.ts";

/** What a command printed. */
export interface CommandOutput {
  readonly stdout: string;
  readonly stderr: string;
  /** Whether the command printed more than this. */
  readonly isTruncated: boolean;
  /** `secret` hides both streams, and `register` hides stdout. */
  readonly omitted?: "secret" | "register";
}

/** The size at which agents cut each stream. */
const STREAM_BYTES = 64 << 10;

/** Returns `undefined` if the task has `no_log`, is not a command, or printed nothing. */
export function commandOutputOf(
  { entry: { task }, sent }: Job,
  { fields = {} }: Result,
  secrets: Secrets,
): CommandOutput | undefined {
  if (sent === undefined || sent.action.isUnlogged || fields["exit_code"] === undefined) {
    return undefined;
  }
  const [stdout = "", stderr = "", tail = ""] = ["stdout", "stderr", "output_tail"]
    .map((key) => typeof fields[key] === "string" ? fields[key] : "");
  if (stdout === "" && stderr === "") return undefined;
  // A program can print a secret in any form.
  if (sent.task.noDiff) return { stdout: "", stderr: "", isTruncated: false, omitted: "secret" };
  // A generated password reaches the state or Vault this way, and is not known as a secret yet.
  const isData = stdout !== "" && (task.register !== undefined || sent.action.output.size > 0);
  // The tail is that of stderr, or of stdout if stderr is blank.
  const [outTail, errTail] = stderr.trim() === "" ? [tail, ""] : ["", tail];
  return {
    stdout: isData ? "" : secrets.mask(wholeLines(stdout, outTail)),
    stderr: secrets.mask(wholeLines(stderr, errTail)),
    isTruncated: isCut(stderr) || !isData && isCut(stdout),
    ...isData && { omitted: "register" },
  };
}

function isCut(head: string): boolean {
  return Buffer.byteLength(head) >= STREAM_BYTES;
}

/** Drops the line that the agent has cut, because a part of a secret would not be masked. */
function wholeLines(head: string, tail: string): string {
  if (!isCut(head)) return head;
  if (tail !== "") return tail.slice(0, STREAM_BYTES).replace(/^[^\n]*\n?/, "");
  return head.slice(0, head.lastIndexOf("\n", STREAM_BYTES) + 1);
}
