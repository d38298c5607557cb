// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows a batch job until it ends, and prints the result of each target in order. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Fields, KeeperClient } from "./client.ts";
import { printLines, printReply } from "./output.ts";

const MAX_PAUSE_MS = 1000;
const EXIT_CODES: Readonly<Record<string, number>> = {
  succeeded: 0,
  clean: 0,
  drifted: 3,
  unchecked: 4,
};

/** The command that follows a batch job. */
export function watchBatchCommand(id: unknown): string {
  return sh`soulctl batch watch ${String(id)}`;
}

/** A drift check that ran to its end is clean, drifted or unchecked. */
function resultOf({ status, drift }: Fields): string {
  return String(status === "succeeded" ? drift ?? status : status);
}

function printTarget(target: Fields): void {
  const { target_id, stdout, stderr, output_tail, notes, diff, message, apply_id } = target;
  const isCut = target.stdout_truncated || target.stderr_truncated;
  const details = [stdout, stderr, isCut && "[…]", output_tail, notes, diff, message].flat()
    .filter(Boolean).map((text) => String(text).trimEnd().replace(/^/gm, "    "));
  const run = apply_id ? `  (run ${apply_id})` : "";
  printLines([`${resultOf(target).padEnd(9)} ${target_id}${run}`, ...details].join("\n"));
}

/** Yields each target when it and all earlier targets have ended. Returns the ended job. */
async function* readResults(
  client: KeeperClient,
  voyage_id: unknown,
  signal: AbortSignal,
): AsyncGenerator<Fields, Fields> {
  let [offset, pauseMs, failure] = [0, 50, undefined as unknown];
  while (!signal.aborted) {
    try {
      const { targets, total } = await client.ask<{ targets: Fields[]; total: number }>(
        "GET /voyages/{voyage_id}/targets",
        { voyage_id, offset, with_output: true },
      );
      for (const target of targets) {
        if (!target.finished_at) break;
        [offset, pauseMs] = [offset + 1, 50];
        yield target;
      }
      const job = offset < total ? {} : await client.ask("GET /voyages/{voyage_id}", { voyage_id });
      if (job.finished_at) return job;
      failure = undefined;
    } catch (error) {
      if (codeOf(error) !== "unavailable") throw error;
      if (failure === undefined) console.error("The Keeper is unreachable; retrying");
      failure = error;
    }
    await systemClock.sleep(pauseMs, signal);
    pauseMs = Math.min(MAX_PAUSE_MS, pauseMs * 1.5);
  }
  throw new CodedError(
    "deadlineExceeded",
    `Stopped waiting, but the batch job continues: follow it with "${
      watchBatchCommand(voyage_id)
    }"`,
    { cause: failure },
  );
}

/** Follows a batch job and returns the exit code: 1 failed, 3 drifted, 4 unchecked. */
export async function followBatch(
  client: KeeperClient,
  id: unknown,
  format: string,
  signal: AbortSignal,
): Promise<number> {
  const [results, targets] = [readResults(client, id, signal), [] as Fields[]];
  let next = await results.next();
  const counts = new Map<unknown, number>();
  for (; !next.done; next = await results.next()) {
    const result = resultOf(next.value);
    counts.set(result, (counts.get(result) ?? 0) + 1);
    if (format === "table") printTarget(next.value);
    else targets.push(next.value);
  }
  const result = resultOf(next.value);
  if (format === "table") {
    const summary = [...counts].map(([each, count]) => [each, `${count} ${each}`]).sort()
      .map(([, text]) => text);
    printLines(`Batch job ${id}: ${result} (${summary.join(", ")})`);
  } else printReply({ ...next.value, targets }, format);
  return EXIT_CODES[result] ?? 1;
}
