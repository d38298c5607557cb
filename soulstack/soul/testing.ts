// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test helpers for modules. They check that a dry run predicts the real run, and that a second run
 * changes nothing.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create, type JsonObject, type MessageInitShape } from "@bufbuild/protobuf";
import {
  ApplyRequestSchema,
  OsFactsSchema,
  type RenderedTask,
  RenderedTaskSchema,
  type TaskEvent,
  TaskStatus,
} from "../../proto/gen/soul/keeper_pb.ts";
import { MODULE_STATES } from "../destiny/modules/catalogue.ts";
import { applyRequest } from "./apply_request.ts";
import { discard } from "./host/disk.ts";
import { type Host, RunMemory } from "./host/host.ts";
import { runProgram } from "./host/programs.ts";

/** A host or folder that tests apply tasks to. */
export interface Target {
  apply(tasks: RenderedTask[], dryRun?: boolean): Promise<TaskEvent[]>;
  /** Runs a script that must succeed, and returns its output without the trailing newline. */
  sh(script: string): Promise<string>;
  /** Returns a string that changes whenever a relevant file is written. */
  snapshot(): string | Promise<string>;
}

export function task(
  state: string,
  params: JsonObject = {},
  more: MessageInitShape<typeof RenderedTaskSchema> = {},
): RenderedTask {
  return { ...create(RenderedTaskSchema, more), module: `core.${state}`, params };
}

/** Returns the status of each event, or "unknown" if a dry run could not predict it. */
export function statusesOf(events: readonly TaskEvent[]): string {
  return events.map((event) =>
    event.unpredictable ? "unknown" : TaskStatus[event.status].toLowerCase()
  ).join(" ");
}

export async function outputOf(
  command: readonly string[],
  cwd = "/",
  env: Record<string, string> = {},
): Promise<string> {
  const { code, stdout, stderr } = await runProgram(command, { cwd, env });
  strictEqual(code, 0, `${command.at(-1)}\n${stdout}${stderr}`);
  return stdout.replace(/\n$/, "");
}

function describeTree(path: string): string {
  const { isDirectory, ino, mode, size, ctime } = Deno.lstatSync(path);
  if (!isDirectory) return `${path} ${ino} ${mode} ${size} ${ctime?.getTime()}`;
  return [
    `${path} ${mode}`,
    ...[...Deno.readDirSync(path)].map(({ name }) => describeTree(`${path}/${name}`)).sort(),
  ].join("\n");
}

/** Creates a temporary folder, with an in-process agent that applies tasks to it. */
export function openFolder(
  pkgMgr = "",
  download?: Host["download"],
): Target & Disposable & { readonly at: (name: string) => string } {
  const folder = Deno.realPathSync(Deno.makeTempDirSync());
  const pluginFolder = Deno.makeTempDirSync();
  return {
    at: (name) => `${folder}/${name}`,
    async apply(tasks, isDryRun = false) {
      const events: TaskEvent[] = [];
      const run = {
        os: create(OsFactsSchema, { pkgMgr }),
        isDryRun,
        request: "",
        pluginFolder,
        ...download && { download },
        memory: new RunMemory(),
        signal: new AbortController().signal,
      };
      await applyRequest(create(ApplyRequestSchema, { tasks }), run, (event) => events.push(event));
      return events;
    },
    sh: (script) => outputOf(["sh", "-ec", `umask 022; ${script}`], folder),
    snapshot: () => describeTree(folder),
    [Symbol.dispose]: () => [folder, pluginFolder].forEach(discard),
  };
}

/** Applies tasks and asserts their statuses. */
export async function expect(
  target: Target,
  statuses: string,
  tasks: RenderedTask[],
  dryRun = false,
): Promise<TaskEvent[]> {
  const events = await target.apply(tasks, dryRun);
  const told = JSON.stringify(
    events.map((event) => event.error?.message ?? (event.unpredictable || event.changes)),
  );
  strictEqual(
    statusesOf(events),
    statuses,
    `${dryRun ? "Dry run" : "Run"} of ${JSON.stringify(tasks[0]?.params)}: ${
      statusesOf(events)
    }, not ${statuses}: ${told}`,
  );
  return events;
}

/**
 * Asserts that a task converges. The dry run writes nothing and predicts the exact changes, unless
 * `dry` expects another status. The real run reports a change and returns the documented result
 * fields. A second run changes and writes nothing.
 */
export async function converge(
  target: Target,
  one: RenderedTask,
  dry = "changed",
): Promise<TaskEvent> {
  const before = await target.snapshot();
  const [foretold] = await expect(target, dry, [one], true);
  strictEqual(await target.snapshot(), before);
  const [event] = await expect(target, "changed", [one]) as [TaskEvent];
  if (dry === "changed") {
    deepStrictEqual([foretold?.changes, foretold?.diff], [event.changes, event.diff]);
  }
  deepStrictEqual(
    Object.keys(event.registerData ?? {}).sort(),
    ["changed", "failed", "skipped", "timed_out", ...MODULE_STATES.get(one.module)?.result ?? []]
      .sort(),
  );
  const after = await target.snapshot();
  await expect(target, "ok", [one]);
  strictEqual(await target.snapshot(), after);
  return event;
}

/**
 * Asserts that a task fails with `reason` and writes nothing, and that its dry run has status
 * `dry`.
 */
export async function refuse(
  target: Target,
  one: RenderedTask,
  reason: RegExp,
  dry = "failed",
): Promise<void> {
  const before = await target.snapshot();
  await expect(target, dry, [one], true);
  const [event] = await expect(target, "failed", [one]);
  match(`${event?.error?.code}: ${event?.error?.message}`, reason);
  strictEqual(await target.snapshot(), before);
}
