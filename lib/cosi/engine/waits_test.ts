// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { type ItemWait, WaitRegistry } from "./waits.ts";

const WAIT: ItemWait = {
  controller: "test.WaitController",
  type: "Sources.test",
  id: "a",
  state: "failing",
  code: "TargetUnreachable",
  severity: "progress",
  reason: "no answer",
  blockers: [],
  attempts: 1,
  sinceMs: 1,
};

Deno.test("WaitRegistry keeps sinceMs while the reason is unchanged", () => {
  const waits = new WaitRegistry();
  waits.set(WAIT);
  waits.set({ ...WAIT, attempts: 2, sinceMs: 5 });
  deepStrictEqual(waits.find(WAIT.controller, "a"), { ...WAIT, attempts: 2 });
  waits.set({ ...WAIT, reason: "refused", sinceMs: 9 });
  strictEqual(waits.find(WAIT.controller, "a")?.sinceMs, 9);
});

Deno.test("WaitRegistry calls onChange for every change, and only for changes", () => {
  const changes: string[] = [];
  const waits = new WaitRegistry((key) => void changes.push(key));
  waits.clear(WAIT.controller, "a");
  waits.set(WAIT);
  waits.set({ ...WAIT, sinceMs: 5 });
  waits.set({ ...WAIT, attempts: 2 });
  waits.clear(WAIT.controller, "a");
  waits.clear(WAIT.controller, "a");
  deepStrictEqual(changes, Array(3).fill("test.WaitController/a"));
  deepStrictEqual(waits.list(), []);
});
