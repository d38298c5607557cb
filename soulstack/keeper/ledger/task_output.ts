// SPDX-License-Identifier: AGPL-3.0-or-later

/** Bounds, masks and encrypts the output of a run's commands for its stored results. @module */

import type { CommandOutput } from "../../destiny/plan/command_output.ts";
import { maskText } from "../../destiny/mask.ts";
import type { Seal } from "./seal.ts";

/** The stored output of one task on one host. */
export interface TaskOutput {
  readonly stdout: string;
  readonly stderr: string;
  readonly truncated: boolean;
  readonly omitted: "secret" | "register" | "limit" | null;
}

/** The characters that are kept of each stream, and of all streams of a run. */
export const OUTPUT_LIMITS = { stream: 8 << 10, run: 32 << 20 } as const;

/** Identifies a stored result. */
interface ResultKey {
  readonly run: string;
  readonly sid: string;
  readonly plan_index: number;
}

function ownerOf({ run, sid, plan_index }: ResultKey): string {
  return `${run} ${sid} ${plan_index} output`;
}

/** The last whole lines that fit, or the end of the last line if that alone is too long. */
function tailOf(text: string): string {
  if (text.length <= OUTPUT_LIMITS.stream) return text;
  const tail = text.slice(-OUTPUT_LIMITS.stream);
  return tail.slice(tail.indexOf("\n") + 1) || tail;
}

/** Returns a function that turns the outputs of one run into values of `sealed_output`. */
export function outputSealer(
  seal: Seal,
  room: number = OUTPUT_LIMITS.run,
): (key: ResultKey, output: CommandOutput | undefined) => string | null {
  const keep = (output: CommandOutput): TaskOutput => {
    if (room <= 0) return { stdout: "", stderr: "", truncated: false, omitted: "limit" };
    const [stdout, stderr] = [maskText(output.stdout), maskText(output.stderr)];
    const kept = { stdout: tailOf(stdout), stderr: tailOf(stderr) };
    room -= kept.stdout.length + kept.stderr.length;
    return {
      ...kept,
      truncated: output.isTruncated || kept.stdout !== stdout || kept.stderr !== stderr,
      omitted: output.omitted ?? null,
    };
  };
  return (key, output) => output ? seal.closeJson(ownerOf(key), keep(output)) : null;
}

/** Decrypts a value of `sealed_output`. */
export function openOutput(seal: Seal, key: ResultKey, sealed: string | null): TaskOutput | null {
  return sealed === null ? null : seal.openJson(ownerOf(key), sealed);
}
