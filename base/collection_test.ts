// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { createSchedule } from "./collection.ts";
import { SERVER_ENVIRONMENT } from "./environment.ts";

/** The seconds at which a collection is due, in half an hour of looks every 10 s. */
function dueAt(mibAt: (second: number) => number, isBusy = (_second: number) => false): number[] {
  const isDue = createSchedule({ nowMs: 0, cpuMs: 0, bytes: mibAt(0) * 2 ** 20 });
  let cpuMs = 0;
  return Array.from({ length: 180 }, (_, look) => 10 * (look + 1)).filter((second) => {
    cpuMs += isBusy(second) ? 9_000 : 500;
    return isDue({ nowMs: 1000 * second, cpuMs, bytes: mibAt(second) * 2 ** 20 });
  });
}

Deno.test("a heap that hardly grows is left alone, small or large", () => {
  deepStrictEqual(dueAt((second) => second < 100 ? 10 : 15), []);
  deepStrictEqual(dueAt((second) => second < 100 ? 400 : 415), []);
});

Deno.test("a heap that creeps up is collected, at most every four minutes", () => {
  deepStrictEqual(dueAt((second) => second < 100 ? 10 : 20), [100]);
  deepStrictEqual(dueAt((second) => second).slice(0, 3), [10, 250, 490]);
});

Deno.test("a rush is collected when it is over, and again when its histories have aged", () => {
  deepStrictEqual(dueAt((second) => Math.min(second, 90), (second) => second <= 90), [100, 750]);
});

Deno.test("a collection before a rush does not put off the one after it", () => {
  const isBusy = (second: number) => second >= 20 && second <= 90;
  deepStrictEqual(dueAt((second) => Math.min(second, 90), isBusy), [10, 100, 750]);
});

type Look = Readonly<Record<"old" | "resident", number>>;

const GARBAGE_PROGRAM = `
  import { collectInSteps } from ${JSON.stringify(import.meta.resolve("./collection.ts"))};
  import { getHeapSpaceStatistics } from "node:v8";
  const look = () => ({
    old: getHeapSpaceStatistics().find((each) => each.space_name === "old_space").space_used_size,
    resident: Deno.memoryUsage().rss,
  });
  const alive = setInterval(() => Array.from({ length: 1e3 }, (_, at) => ({ at })), 50);
  const garbage = Array.from({ length: 2e6 }, (_, at) => ({ at }));
  const before = look();
  garbage.length = 0;
  await collectInSteps();
  console.log(JSON.stringify([before, look()]));
  clearInterval(alive);
`;

Deno.test("collectInSteps() frees old garbage below the server's limits, with ballast that takes no memory", async () => {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", GARBAGE_PROGRAM],
    env: SERVER_ENVIRONMENT,
    stderr: "inherit",
  }).output();
  const text = new TextDecoder().decode(stdout);
  const [before, after]: [Look, Look] = JSON.parse(text);
  ok(after.old < before.old / 2, text);
  ok(after.resident < before.resident + (128 << 20), text);
});
