// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { createWorld } from "../disruption/testing_world.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { type Question } from "./assessment.ts";
import { createBaselineReader, createStabilityCheck } from "./preflight.ts";

/** The gate of the worker `w`, whose stabilization period is 10 seconds. */
function start() {
  const world = createWorld();
  const { talos } = world.ports;
  const { readComponents } = talos;
  const seen = { sources: [] as string[], callMs: 0, kubeletMs: 2 };
  talos.readComponents = async (...request) => {
    seen.sources.push(request[2]?.maxAgeMs ? "watch" : "call");
    world.nowMs += seen.callMs;
    return {
      ...await readComponents(...request),
      kubelet: { startedMs: seen.kubeletMs, isHealthy: true },
    };
  };
  const gate = createStabilityCheck(world.ports);
  const after = (seconds: number) => {
    world.nowMs += seconds * 1000;
    return [world.reader, new AbortController().signal] as const;
  };
  const setReady = (isReady: boolean) => world.put(TalosMachineStatus, "w", liveStatus(isReady));
  /** The sources of the evidence, and the verdict. */
  const check = async (seconds: number, question: Question = { call: "1" }) => {
    const { isPassed, isOverdue } = (await gate("w", question, ...after(seconds))).verdict;
    return [...seen.sources.splice(0), isPassed && "passed", isOverdue && "overdue"].filter(Boolean)
      .join(" ");
  };
  return { world, seen, after, setReady, check };
}

Deno.test("watches serve only in the middle of a stabilization period", async () => {
  const { check, seen } = start();
  deepStrictEqual([await check(0), await check(1)], ["call", "watch"]);
  strictEqual(await check(1, { call: "1", baseline: "new" }), "call");
  seen.kubeletMs++;
  strictEqual(await check(1), "watch call");
  seen.callMs = 1_000;
  deepStrictEqual([await check(9), await check(60)], ["watch call passed", "call passed"]);
});

Deno.test("a period that a watch sees begin again counts from the call that confirms it", async () => {
  const { check, seen } = start();
  await check(0);
  Object.assign(seen, { kubeletMs: 3, callMs: 2_000 });
  await check(1);
  seen.callMs = 0;
  deepStrictEqual([await check(9), await check(1)], ["watch", "call passed"]);
});

Deno.test("a new change, a long gap and a clock that is set back each start the period again", async () => {
  for (const [seconds, call] of [[10, "2"], [121, "1"], [-1, "1"]] as const) {
    const { check } = start();
    await check(0);
    deepStrictEqual([await check(seconds, { call }), await check(10, { call })], [
      "call",
      "call passed",
    ]);
  }
});

Deno.test("a disconnected machine is not called, and is overdue after a minute", async () => {
  const { check, world } = start();
  world.put(Machine, "w", { connected: false });
  deepStrictEqual([await check(0), await check(59), await check(1)], ["", "", "overdue"]);
});

Deno.test("a failure before a change is tolerated only after two stabilization periods", async () => {
  const { world, after, setReady } = start();
  const readBaseline = createBaselineReader(world.ports);
  const isSettled = async (seconds: number) =>
    (await readBaseline("w", ...after(seconds))).isSettled;
  strictEqual(await isSettled(0), true);
  setReady(false);
  deepStrictEqual([await isSettled(30), await isSettled(19), await isSettled(1)], [
    false,
    false,
    true,
  ]);
});
