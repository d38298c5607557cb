// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { findResource, findResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { waitFor } from "./wait.ts";

/** Lets each sleep pass at once, and collects standard error. */
function inVirtualTime(): Disposable & { readonly errors: string[] } {
  const original = { now: Date.now, sleep: systemClock.sleep, error: console.error };
  const errors: string[] = [];
  let nowMs = 0;
  Date.now = () => nowMs;
  systemClock.sleep = async (ms) => {
    await nextTick();
    nowMs += ms;
  };
  console.error = (line: string) => errors.push(line);
  return {
    errors,
    [Symbol.dispose]() {
      Date.now = original.now;
      systemClock.sleep = original.sleep;
      console.error = original.error;
    },
  };
}

const GOAL = { untilMs: 60_000, timeout: "It is late" };
const AWAY = new CodedError("unavailable", "The server is starting");

Deno.test("a wait says once that the server is away, and sees what happened meanwhile", async () => {
  using time = inVirtualTime();
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, Cluster, { id: "prod", spec: {} });
  const crash = new AbortController();
  let calls = 0;
  const watch: State["watch"] = async (ref, options) => {
    if (++calls === 1 || calls > 4) return await state.watch(ref, calls === 1 ? crash : options);
    await removeResource(state, Cluster, "prod");
    throw AWAY;
  };
  await waitFor({ watch } as State, {
    ...GOAL,
    async isReached(watched) {
      const cluster = await findResource(watched, Cluster, "prod");
      crash.abort();
      return cluster === undefined;
    },
  });
  deepStrictEqual([calls, time.errors], [5, ["batuta: the server is unreachable; waiting for it"]]);
});

Deno.test("the timeout ends a wait while the server is away, and a refusal ends it at once", async () => {
  using _time = inVirtualTime();
  const failingWith = (error: Error) =>
    waitFor({} as State, { ...GOAL, isReached: () => Promise.reject(error) });
  await rejects(failingWith(new CodedError("permissionDenied", "No")), /No/);
  strictEqual(Date.now(), 0);
  await rejects(failingWith(AWAY), { code: "deadlineExceeded", message: GOAL.timeout });
});

Deno.test("a stop ends a wait only if it outlasts its grace period", async () => {
  using _time = inVirtualTime();
  const stoppedWhile = (isStopped: (nowMs: number) => boolean) =>
    waitFor({} as State, {
      ...GOAL,
      isReached: () => false,
      findStop: () => isStopped(Date.now()) ? { message: "Help", graceMs: 10_000 } : undefined,
    });
  await rejects(stoppedWhile(() => true), { code: "failedPrecondition", message: "Help" });
  await rejects(stoppedWhile((nowMs) => nowMs % 9_000 > 1_000), { code: "deadlineExceeded" });
});

Deno.test("a list is watched once, and a reached goal counts even without time", async () => {
  using _time = inVirtualTime();
  const state = createState({ store: openMemoryStore() }, []);
  let calls = 0;
  const watchKind: State["watchKind"] = (...args) => (calls++, state.watchKind(...args));
  const ids = ["b", "a"];
  const isReached = async (watched: State) => {
    const found = (await findResources(watched, Cluster)).map(({ metadata }) => metadata.id);
    for (const id of ids.splice(0, 1)) await putResource(state, Cluster, { id, spec: {} });
    return found.length === 2 && found;
  };
  for (const untilMs of [60_000, 0]) {
    const goal = { ...GOAL, untilMs, isReached };
    deepStrictEqual(await waitFor({ watchKind } as State, goal), ["a", "b"]);
  }
  strictEqual(calls, 2);
});
