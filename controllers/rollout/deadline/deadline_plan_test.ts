// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Hold, HoldKind } from "../../../resources/maintenance/hold.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { type DeadlineFacts, planTimers } from "./deadline_plan.ts";
import type { Task, UnfinishedOperation } from "./unfinished.ts";

const MINUTE = 60_000;

function operation(kind: UnfinishedOperation["kind"], ...tasks: Task[]): UnfinishedOperation {
  return { key: kind, kind, name: kind, tasks };
}

function hold(kind: HoldKind): Hold {
  return { kind, blocker: RolloutReason.ClusterLocked(), untilMs: undefined, retryAfterMs: 0 };
}

const at = (step: number, id = "a"): Task => ({ id, step });
const QUEUED: Task = { id: "q", step: 0, isQueued: true };
const STUCK = [operation("talos", at(1))];

/** Plans once a minute. Returns for each operation when it first exceeds 30 minutes, and how often it is written. */
function run(minutes: number, factsAt: (minute: number) => Partial<DeadlineFacts> | "down") {
  const [late, writes]: [Record<string, number>, Set<string>] = [{}, new Set()];
  let [stored, startMs]: [DeadlineFacts["stored"], number] = [[], 0];
  for (let minute = 0; minute <= minutes; minute++) {
    const [facts, nowMs] = [factsAt(minute), (minute + 1) * MINUTE];
    if (facts === "down") {
      startMs = nowMs + MINUTE;
      continue;
    }
    const listening = { startMs, stalls: [], offsetMs: 0 };
    const usual = { operations: STUCK, deadlineMs: 30 * MINUTE, attempt: "" };
    stored = planTimers({ ...usual, stored, nowMs, listening, ...facts });
    for (const { key, isExceeded } of stored) if (isExceeded) late[key] ??= minute;
    writes.add(stored.map(({ idleMs, counted }) => `${idleMs} ${counted?.seconds}`).join());
  }
  return { late, writes: writes.size, isLateNow: stored.some(({ isExceeded }) => isExceeded) };
}

Deno.test("an operation is late after 30 minutes, and is then written no more", () => {
  deepStrictEqual(run(600, () => ({})), { late: { talos: 30 }, writes: 7, isLateNow: true });
});

Deno.test("repeating a step is no progress", () => {
  const retrying = (minute: number) => ({ operations: [operation("talos", at(2 - minute % 3))] });
  deepStrictEqual(run(40, retrying).late, { talos: 30 });
});

Deno.test("a task that ends again and again advances once", () => {
  const flapping = (minute: number) => ({
    operations: [operation("talos", at(1), ...minute % 2 ? [] : [at(0, "b")])],
  });
  deepStrictEqual(run(40, flapping).late, { talos: 31 });
});

Deno.test("a step every 29 minutes is enough, also for the operations that wait for their turn", () => {
  const slow = (minute: number) => ({
    operations: [
      operation("talos", at(Math.floor(minute / 29))),
      operation("kubernetes", QUEUED),
      operation("leave", at(1)),
    ],
  });
  deepStrictEqual(run(300, slow).late, { leave: 30 });
});

Deno.test("a step, a user's retry and a longer deadline each end the call", () => {
  const ends = [{ operations: [operation("talos", at(2))] }, { attempt: "2" }, { deadlineMs: 9e6 }];
  for (const end of ends) {
    const { late, isLateNow } = run(41, (minute) => minute < 40 ? {} : end);
    deepStrictEqual([late, isLateNow], [{ talos: 30 }, false]);
  }
});

Deno.test("downtime does not count, and restarts neither prevent nor end a call", () => {
  deepStrictEqual(run(200, (minute) => minute > 10 && minute < 100 ? "down" : {}).late, {
    talos: 120,
  });
  const { late, isLateNow } = run(65, (minute) => minute % 12 === 11 ? "down" : {});
  deepStrictEqual([late, isLateNow], [{ talos: 34 }, true]);
});

Deno.test("a pause starts the time again, and short windows add up", () => {
  const heldBy = (kind: HoldKind) => (minute: number) => ({
    operations: [
      operation("talos", { ...QUEUED, hold: minute % 60 < 20 ? undefined : hold(kind) }),
    ],
  });
  deepStrictEqual(run(300, heldBy("pause")).late, {});
  deepStrictEqual(run(300, heldBy("window")).late, { talos: 70 });
  deepStrictEqual(run(100, heldBy("window")).isLateNow, true, "the call outlasts its window");
});

Deno.test("a hold covers the machines and the upgrades that wait behind it, and no others", () => {
  const held = { ...QUEUED, id: "h", hold: hold("rolloutPause") };
  const operations = [
    operation("talos", held, QUEUED),
    operation("kubernetes", QUEUED),
    operation("config", QUEUED),
    operation("reboot", held, at(1)),
  ];
  deepStrictEqual(run(60, () => ({ operations })).late, { config: 30, reboot: 30 });
});
