// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { RECOVERY_MS, type UnitProcess, watchProcess } from "./unit_stability.ts";

type History = (nowMs: number) => UnitProcess;

/** Returns the verdict, and the virtual seconds that it took. */
async function watch(history: History, minUptimeMs?: number): Promise<[string, number]> {
  const [clock, { signal }] = [virtualClock(0), new AbortController()];
  const read = () => Promise.resolve(history(clock.nowMs()));
  const options = { clock, signal, minUptimeMs, recoveryMs: RECOVERY_MS };
  const { verdict } = await clock.until(watchProcess(history(0), read, options), 600_000);
  return [verdict, clock.nowMs() / 1000];
}

function running(startedMs: number, restarts = 0): UnitProcess {
  return { phase: "running", startedMs, restarts };
}

/** A service that crashes periodically, and is restarted too quickly to be seen down. */
function crashing(everyMs: number, earlier = 0, times = Infinity): History {
  return (nowMs) => {
    const count = Math.min(times, Math.floor(nowMs / everyMs));
    return running(count * everyMs, earlier + count);
  };
}

Deno.test("a service is watched only until it has its uptime", async () => {
  deepStrictEqual(await watch(() => running(-3000)), ["stable", 0]);
  deepStrictEqual(await watch(() => running(-86_400_000, 17)), ["stable", 0]);
  deepStrictEqual(await watch(() => running(-60_000, 17)), ["recovered", 0]);
  deepStrictEqual(await watch(() => ({ ...running(0), phase: "none" })), ["stable", 0]);
  deepStrictEqual(await watch(() => running(-1000)), ["stable", 2]);
  deepStrictEqual(await watch(() => running(3_600_000)), ["stable", 3]);
});

Deno.test("a service that crashes at first, or starts slowly after a crash, does not fail", async () => {
  deepStrictEqual(await watch(crashing(1000, 0, 5)), ["recovered", 20]);
  const slow: History = (nowMs) =>
    nowMs < 60_000 ? { ...running(-90_000, 1), phase: "changing" } : running(60_000, 1);
  deepStrictEqual(await watch(slow), ["recovered", 75]);
});

Deno.test("a crash loop is found, also if the service always looks active", async () => {
  const waiting: History = () => ({ ...running(-90_000), phase: "crashed" });
  for (const history of [crashing(100), crashing(2000), crashing(14_000, 17), waiting]) {
    strictEqual((await watch(history))[0], "crashing");
  }
  deepStrictEqual(await watch(crashing(40_000), 60_000), ["crashing", 40]);
  const failing: History = (nowMs) => ({
    ...running(0),
    phase: nowMs < 2000 ? "running" : "failed",
  });
  deepStrictEqual(await watch(failing), ["failed", 2]);
});
