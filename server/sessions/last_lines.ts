// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the last lines of a machine's kernel log, to show them with a failure. @module */

import { asText, parseTree } from "../../adapters/kubernetes/objects.ts";
import { redactLogLine } from "../../link/logs/log_secrets.ts";
import type { MachineStore } from "../../link/logs/machine_store.ts";

const SHOWN_LINES = 15;
const MAX_LINE = 300;
/** More than a machine writes from power-on until it is ready. */
const BOOT_LINES = 5_000;

/** The messages of the last lines of a kernel log, or of those before its last boot, without secrets. */
export async function readLastLines(
  logs: Pick<MachineStore, "readLog">,
  machine: string,
  { isOfBootBefore, secrets, signal }: {
    readonly isOfBootBefore: boolean;
    readonly secrets: readonly string[];
    readonly signal: AbortSignal;
  },
): Promise<string[]> {
  const tailLines = isOfBootBefore ? BOOT_LINES : SHOWN_LINES;
  const lines = await Array.fromAsync(
    logs.readLog(machine, { tailLines, follow: false, signal }),
    ({ text }) => text,
  );
  const numbers = lines.map((line) => Number(parseTree(line).seq));
  // The sequence numbers restart at each boot.
  const boot = isOfBootBefore
    ? numbers.findLastIndex((number, index) => number < (numbers[index - 1] ?? 0))
    : -1;
  return (boot < 0 ? lines : lines.slice(0, boot)).slice(-SHOWN_LINES)
    .map((line) => redactLogLine(line, secrets))
    .map((line) => (asText(parseTree(line).msg) || line).trim().slice(0, MAX_LINE));
}
