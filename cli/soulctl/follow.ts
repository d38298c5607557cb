// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the events of a run until it ends, and reconnects if the Keeper restarts. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import { oneLine } from "../../lib/base/words.ts";
import type { Fields, KeeperClient } from "./client.ts";
import { printLines, printReply } from "./output.ts";

/** The limit of results with details that are fetched, for each of failures and notes. */
const MAX_DETAILS = 5000;
const NAMED_HOSTS = 3;
const RETRY_MS = 1000;
/** The idle timeout of the event stream. The Keeper sends a keepalive every 30 s. */
const SILENCE_MS = 75_000;

async function* readEvents(
  client: KeeperClient,
  route: string,
  key: Fields,
  signal: AbortSignal,
): AsyncIterable<Fields> {
  let [last, failure]: [string, unknown] = ["0", undefined];
  for (; !signal.aborted; await systemClock.sleep(RETRY_MS, signal)) {
    const silent = new AbortController();
    let timer = setTimeout(() => silent.abort(), SILENCE_MS);
    try {
      const { body } = await client.open(
        `${route}/events`,
        key,
        AbortSignal.any([signal, silent.signal]),
        { "last-event-id": last },
      );
      let rest = "";
      for await (const part of body?.pipeThrough(new TextDecoderStream()) ?? []) {
        clearTimeout(timer);
        [timer, failure] = [setTimeout(() => silent.abort(), SILENCE_MS), undefined];
        const blocks = (rest + part).split("\n\n");
        rest = blocks.pop() ?? "";
        for (const block of blocks) {
          last = /^id: (\d+)/.exec(block)?.[1] ?? last;
          const data = block.split("\ndata: ")[1];
          if (data !== undefined) yield JSON.parse(data);
        }
      }
    } catch (error) {
      if ((codeOf(error) ?? "unavailable") !== "unavailable") throw error;
      if (signal.aborted) break;
      if (failure === undefined) console.error("The Keeper is unreachable; retrying");
      failure = error;
    } finally {
      clearTimeout(timer);
    }
  }
  throw new CodedError(
    "deadlineExceeded",
    `Stopped waiting for the scenario, but the run continues: follow it with "${
      watchCommand(key.incarnation, key.apply_id)
    }"`,
    { cause: failure },
  );
}

/** Prints the notes, diff and error of each task, once for all hosts that report the same. */
export function printDifferences(tasks: readonly Fields[]): void {
  const texts = Map.groupBy(tasks, ({ name, notes, diff, error }) => {
    const text = [notes, diff, error].flat().filter(Boolean).join("\n");
    return `${name}\n${text.replace(/^/gm, "    ")}`;
  });
  for (const [text, results] of texts) {
    const sids = [...new Set(results.map(({ sid }) => sid))];
    const more = sids.length > NAMED_HOSTS ? ` and ${sids.length - NAMED_HOSTS} more` : "";
    printLines(`${sids.slice(0, NAMED_HOSTS).join(", ")}${more}: ${text}`);
  }
}

/** Returns the results that have more to say than their status: failures, warnings and notes. */
async function listDetails(client: KeeperClient, route: string, key: Fields): Promise<Fields[]> {
  const details = new Map<string, Fields>();
  for (const filter of [{ with_notes: true }, { status: "failed" }, { status: "timed_out" }]) {
    const { items, total } = await client.list(`${route}/tasks`, {
      ...key,
      ...filter,
      limit: MAX_DETAILS,
    });
    for (const item of items) details.set(`${item.plan_index} ${item.sid}`, item);
    if (total > items.length) {
      console.error(
        `Showing details of ${items.length} of ${total} results; "tasks -o yaml" has all`,
      );
    }
  }
  return [...details.values()];
}

function printDetails(
  run: Fields,
  details: readonly Fields[],
  changes: readonly Fields[] | undefined,
): void {
  // The run's error already includes a task's error, so print only the task's program output.
  const unsaid = details.filter(({ status }) => !changes || status !== "changed").map((
    task,
  ): Fields => ({
    ...task,
    diff: "",
    error: String(run.error).includes(String(task.error)) ? null : task.error,
  }));
  const unreached = (run.hosts as Fields[]).filter((host) =>
    host.error_summary && host.failed_plan_index === null
  );
  printDifferences([
    ...changes ?? [],
    ...unsaid.filter(({ notes, error }) => String(notes) || error),
    ...unreached.map(({ sid, status, error_summary }) => ({
      sid,
      name: status,
      error: error_summary,
    })),
  ]);
  if (run.is_partial) {
    printLines("The state was not changed, because the run left out hosts or tasks");
  }
}

/** Follows a run and returns whether it succeeded. A run without an incarnation is a push. */
export async function followRun(
  client: KeeperClient,
  { incarnation, apply_id }: Fields,
  format: string,
  signal: AbortSignal,
): Promise<boolean> {
  const [key, route] = [
    { incarnation, apply_id },
    incarnation ? "GET /incarnations/{incarnation}/runs/{apply_id}" : "GET /push/{apply_id}",
  ];
  const counts = new Map<unknown, number>();
  for await (
    const { kind, sid, name, task_status: status, reason, note } of readEvents(
      client,
      route,
      key,
      signal,
    )
  ) {
    if (/^apply\.(?:completed|failed|cancelled)$/.test(String(kind))) break;
    if (format !== "table") continue;
    if (kind === "apply.waiting") printLines(`waiting   ${oneLine(String(reason))}`);
    if (kind === "task.progress") printLines(`running   ${sid}  ${oneLine(`${name}: ${note}`)}`);
    if (kind !== "task.executed") continue;
    counts.set(status, (counts.get(status) ?? 0) + 1);
    printLines(`${String(status).padEnd(9)} ${sid}  ${oneLine(String(name))}`);
  }
  const run = await client.ask(route, key);
  const changes = run.dry_run
    ? (await client.list(`${route}/tasks`, { ...key, status: "changed" })).items
    : undefined;
  const details = await listDetails(client, route, key);
  if (format !== "table") printReply({ ...run, changes, details }, format);
  else {
    printDetails(run, details, changes);
    const tally = [...counts.keys()].sort().map((each) => `, ${counts.get(each)} ${each}`).join("");
    printLines(
      `${run.dry_run ? "Dry run" : "Run"} ${apply_id}: ${run.status}${tally}\n${run.error ?? ""}`,
    );
    if (run.can_apply && changes?.length) {
      const command = sh`soulctl incarnation apply ${String(incarnation)} ${String(apply_id)}`;
      printLines(`Apply these changes with: ${command}`);
    }
  }
  return run.status === "success";
}

/** The command that follows a run; a push has no incarnation. */
export function watchCommand(incarnation: unknown, applyId: unknown): string {
  return incarnation
    ? sh`soulctl incarnation watch ${String(incarnation)} ${String(applyId)}`
    : sh`soulctl push watch ${String(applyId)}`;
}
