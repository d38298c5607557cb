// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the part of a command's output that may be shown, and masks the run's secrets. @module */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import {
  isCut,
  type Stream,
  STREAM_BYTES,
  STREAMS,
  tailOf,
  textField,
} from "../modules/output_streams.ts";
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

/** Returns `undefined` if the task has `no_log`, is not a command, or printed nothing. */
export function commandOutputOf(
  { entry: { task }, sent }: Job,
  { fields = {}, isStopped }: Result,
  secrets: Secrets,
): CommandOutput | undefined {
  const hasRun = fields["exit_code"] !== undefined || isStopped;
  if (sent === undefined || sent.action.isUnlogged || !hasRun) return undefined;
  const [stdout, stderr] = STREAMS.map((stream) => textField(fields, stream));
  if (stdout === "" && stderr === "") return undefined;
  // A program can print a secret in any form.
  if (sent.task.noDiff) return { stdout: "", stderr: "", isTruncated: false, omitted: "secret" };
  // A generated password reaches the state or Vault this way, and is not known as a secret yet.
  const isData = stdout !== "" && (task.register !== undefined || sent.action.output.size > 0);
  return {
    stdout: isData ? "" : secrets.maskReport(wholeLines(fields, "stdout")),
    stderr: secrets.maskReport(wholeLines(fields, "stderr")),
    isTruncated: isCut(fields, "stderr") || !isData && isCut(fields, "stdout"),
    ...isData && { omitted: "register" },
  };
}

/** Drops the line that the agent has cut, because a part of a secret would not be masked. */
function wholeLines(fields: ValueMap, stream: Stream): string {
  const [head, tail] = [textField(fields, stream), tailOf(fields, stream)];
  if (!isCut(fields, stream)) return head;
  if (tail !== "") return tail.slice(0, STREAM_BYTES).replace(/^[^\n]*\n?/, "");
  return head.slice(0, head.lastIndexOf("\n", STREAM_BYTES) + 1);
}
