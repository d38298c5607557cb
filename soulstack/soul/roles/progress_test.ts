// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { NOTHING_OWED, type OwedWork } from "../../destiny/modules/ansible_owed.ts";
import type { ResultEvent, RoleEvent } from "./events.ts";
import { RoleProgress } from "./progress.ts";

const END: RoleEvent = { kind: "end" };

interface Step {
  readonly status?: ResultEvent["status"] | "stopped";
  readonly isChanged?: boolean;
  readonly subject?: string;
  readonly action?: string;
  readonly includes?: string[];
}

/** The task `write` notifies the handler `restart`. */
function step(
  task: string,
  {
    status = "ok",
    isChanged = status === "ok",
    subject = "shop",
    action = "command",
    includes = [],
  }: Step = {},
): RoleEvent[] {
  const own = { task, name: task, includes, isReadOnly: false, isHandler: task === "restart" };
  const use = {
    kind: "task",
    action,
    delegate: null,
    runsOnce: false,
    throttle: 0,
    isUnprivileged: false,
  } as const;
  const notify = task === "write" ? ["restart"] : [];
  return [
    ...own.isHandler ? [{ kind: "handler", names: [task] } as const] : [],
    ...status === "skipped"
      ? []
      : [{ ...own, kind: "start", subject, use, notify, params: [], group: 0 } as const],
    ...status === "stopped" ? [] : [
      {
        ...own,
        kind: "result",
        status,
        isChanged,
        action,
        place: "",
        warnings: [],
      } as const,
    ],
  ];
}

function follow(
  events: (RoleEvent | RoleEvent[])[],
  earlier = NOTHING_OWED,
  other?: OwedWork,
): RoleProgress {
  const progress = new RoleProgress(earlier, new Map(other && [["other", other]]));
  for (const event of events.flat()) progress.record(event);
  return progress;
}

function namesOf({ notified, unfinished }: OwedWork): string {
  return `${notified.map(({ handler }) => handler)}; ${unfinished.map(({ name }) => name)}`;
}

const [WRITE, FAILED, SKIPPED] = [step("write"), { status: "failed" }, {
  status: "skipped",
}] as const;

Deno.test("a role owes its notifications until all their handlers have succeeded, and its failed task", () => {
  const cases: [(RoleEvent | RoleEvent[])[], string][] = [
    [[step("write", { status: "stopped" })], "restart; write"],
    [[step("write", { isChanged: false }), END], "; "],
    [[WRITE, step("restart"), END], "; "],
    [[WRITE, step("restart")], "restart; restart"],
    [[WRITE, step("restart", FAILED), step("restart"), END], "restart; restart"],
    [[WRITE, step("restart"), WRITE, step("test", FAILED), step("clean up"), END], "restart; test"],
    [[WRITE, step("refuse", { ...FAILED, action: "fail" }), END], "restart; "],
    [[step("install", { ...FAILED, action: "apt" }), END], "; "],
  ];
  for (const [events, owed] of cases) deepStrictEqual(namesOf(follow(events).owed), owed);
});

Deno.test("a run that skips the failed task, or a handler that cannot see its change, has not repaired the host", () => {
  const start =
    follow([step("stop"), step("start", { ...FAILED, includes: ["upgrade"] }), END]).owed;
  const handler = follow([WRITE, step("test", { ...FAILED, action: "fail" }), END]).owed;
  const cases: [OwedWork, RoleEvent[][], string][] = [
    [start, [step("start", SKIPPED)], "; start"],
    [start, [step("upgrade", SKIPPED)], "; start"],
    [start, [step("start", { subject: "corrected" })], "; "],
    [start, [step("the task after an edit")], "; "],
    [handler, [step("write", SKIPPED), step("restart", SKIPPED)], "restart; "],
    [handler, [step("write", SKIPPED), step("restart")], "; "],
    [handler, [WRITE, step("restart", SKIPPED)], "; "],
  ];
  for (const [earlier, events, skipped] of cases) {
    deepStrictEqual(
      namesOf(follow([...events, { kind: "pending" }, END], earlier).skipped),
      skipped,
    );
  }
  const afterEarlyEnd = [start, handler].map((earlier) => namesOf(follow([END], earlier).skipped));
  deepStrictEqual(afterEarlyEnd, ["; start", "restart; "]);
});

Deno.test("other variables finish the work of a role only if they act on the same things", () => {
  const run = (subject: string) => [step("write", { subject }), step("restart", { subject })];
  const failed = (subject: string) =>
    follow([step("write", { subject }), step("restart", { ...FAILED, subject }), END]).owed;
  deepStrictEqual(follow(run("shop"), NOTHING_OWED, failed("shop")).corrected, ["other"]);
  deepStrictEqual(follow(run("blog"), NOTHING_OWED, failed("shop")).corrected, []);
  deepStrictEqual(follow(run("?"), NOTHING_OWED, failed("?")).corrected, []);
  deepStrictEqual(
    follow([step("write", { subject: "blog" })], NOTHING_OWED, failed("shop")).due,
    [],
  );
});

Deno.test("a role that has succeeded for one site is not corrected by a run for another", () => {
  const { owed } = follow([WRITE, step("restart"), END]);
  const correctedBy = (subject: string) =>
    follow([step("write", { subject })], NOTHING_OWED, owed).corrected;
  deepStrictEqual(["shop", "blog"].map(correctedBy), [["other"], []]);
});
