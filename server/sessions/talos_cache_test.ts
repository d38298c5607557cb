// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, fail, strictEqual } from "node:assert/strict";
import { listeningFrom } from "../../lib/base/testing_clock.ts";
import type { CallEvents } from "../../lib/rpc/grpc/client_call.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { TalosVersion } from "../../resources/talos_cache/runtime.ts";
import type { TalosVersionReply } from "../../talos/api.ts";
import type { TalosSession } from "../../talos/session.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { createTalosCache } from "./talos_cache.ts";

const TARGET: TalosTarget = { machineId: "m", address: "fdae::2", boot: "boot-1" };
const ANSWER: TalosVersionReply = { tag: "v1.12.10", arch: "amd64", platform: "metal" };

/** A cache of fake machines that have only a version, which they report on demand. */
async function startFixture(failure?: CodedError, clock = systemClock) {
  const state = await openState({ store: openMemoryStore() });
  const opened: string[] = [];
  const answers: PromiseWithResolvers<TalosVersionReply>[] = [];
  const updates = { arrived: Promise.withResolvers<void>() };
  const notify = (): void => {
    updates.arrived.resolve();
    updates.arrived = Promise.withResolvers();
  };
  const refusal = new CodedError("permissionDenied", "resource type is not supported");
  const watches: CallEvents[] = [];
  const channel: Pick<TalosSession["channel"], "connect" | "subscribe"> = {
    connect: () => failure ? Promise.reject(failure) : Promise.resolve(),
    subscribe: (_path, _request, events) => {
      watches.push(events);
      events.onEnd(failure ?? refusal);
      return { pause: () => {}, resume: () => {}, cancel: () => {} };
    },
  };
  const talosCache = createTalosCache({
    state,
    sessions: {
      open: ({ boot }) => {
        opened.push(boot);
        return {
          machine: {} as TalosSession["machine"],
          images: {} as TalosSession["images"],
          lifecycle: {} as TalosSession["lifecycle"],
          state: {} as TalosSession["state"],
          channel: channel as TalosSession["channel"],
          isAuthenticated: () => false,
        };
      },
      openDedicated: () => fail("the cache shares the machine's session"),
      close: () => {},
      closeAll: () => {},
    },
    askVersion: () => {
      const answer = Promise.withResolvers<TalosVersionReply>();
      answers.push(answer);
      notify();
      return answer.promise;
    },
    kinds: [{ namespace: "runtime", type: TalosVersion.type }],
    clock,
    log: silentLogger,
  });
  const stop = new AbortController();
  const told: string[] = [];
  const observing = (async () => {
    for await (const observation of talosCache.observe({ signal: stop.signal })) {
      if (observation.kind !== "observed") continue;
      const { boot, connected, credentialsRefused, reconnecting } = observation.value;
      const down = reconnecting ? "reconnecting" : "down";
      told.push(`${boot} ${connected ? "up" : credentialsRefused ? "refused" : down}`);
      notify();
    }
  })();
  return {
    talosCache,
    opened,
    told,
    answer: (index: number) => answers[index]?.resolve(ANSWER),
    until: async (isTrue: () => boolean) => {
      while (!isTrue()) await updates.arrived.promise;
    },
    cutOff: () => {
      failure = new CodedError("unavailable", "The connection was closed");
      watches.at(-1)?.onEnd(failure);
    },
    asked: () => answers.length,
    [Symbol.asyncDispose]: async () => {
      for (const { resolve } of answers) resolve(ANSWER);
      await talosCache.close();
      stop.abort();
      await observing;
      await state.close();
    },
  };
}

Deno.test("a replaced session no longer reports its health", async () => {
  await using fixture = await startFixture();
  const { talosCache, told, opened } = fixture;
  talosCache.follow(TARGET);
  await fixture.until(() => fixture.asked() === 1);
  talosCache.pause(TARGET.machineId);
  talosCache.follow(TARGET);
  // The new session waits for the old one, which is still writing what it has read.
  deepStrictEqual(opened, ["boot-1"]);
  fixture.answer(0);
  await fixture.until(() => fixture.asked() === 2);
  strictEqual(told.includes("boot-1 up"), false);
  fixture.answer(1);
  await fixture.until(() => told.at(-1) === "boot-1 up");
});

Deno.test("a rebooted machine is not connected until its resources are copied again", async () => {
  await using fixture = await startFixture();
  const { talosCache, told } = fixture;
  talosCache.follow(TARGET);
  await fixture.until(() => fixture.asked() === 1);
  fixture.answer(0);
  await fixture.until(() => told.at(-1) === "boot-1 up");
  talosCache.follow({ ...TARGET, boot: "boot-2" });
  await fixture.until(() => fixture.asked() === 2);
  await fixture.until(() => told.at(-1) === "boot-2 down");
  fixture.answer(1);
  await fixture.until(() => told.at(-1) === "boot-2 up");
});

Deno.test("a machine of a foreign cluster is reported as refusing, an unreachable one is not", async () => {
  const causes = {
    refused: new CodedError("unauthenticated", "The machine runs in another cluster"),
    reconnecting: new CodedError("unavailable", "Cannot dial: connection refused"),
  };
  for (const [expected, cause] of Object.entries(causes)) {
    await using fixture = await startFixture(
      new CodedError("unavailable", "Cannot reach the machine", { cause }),
    );
    fixture.talosCache.follow(TARGET);
    await fixture.until(() => fixture.told.length > 0);
    strictEqual(fixture.told[0], `boot-1 ${expected}`);
  }
});

Deno.test("a machine is down only after attempts that span the return of its tunnel", async () => {
  let nowMs = 0;
  const clock = {
    nowMs: () => nowMs,
    sleep: (_ms: number, signal?: AbortSignal) => systemClock.sleep(1, signal),
  };
  await using fixture = await startFixture(new CodedError("unavailable", "No route"), clock);
  // The time before the machine's first attempt does not count.
  nowMs = 600_000;
  fixture.talosCache.follow(TARGET);
  await fixture.until(() => fixture.told.length > 0);
  deepStrictEqual(fixture.told, ["boot-1 reconnecting"]);
  nowMs += 40_000;
  await fixture.until(() => fixture.told.at(-1) === "boot-1 down");
});

Deno.test("a machine's next session does not wait for the first sessions of other machines", async () => {
  // Start slots never time out here, and turns to read end at once.
  const sleep = (ms: number, signal?: AbortSignal) =>
    systemClock.sleep(ms < 10_000 ? 0 : 3_600_000, signal);
  await using fixture = await startFixture(undefined, { ...systemClock, sleep });
  const { talosCache, opened } = fixture;
  talosCache.follow(TARGET);
  await fixture.until(() => fixture.asked() === 1);
  fixture.answer(0);
  await fixture.until(() => fixture.told.at(-1) === "boot-1 up");
  for (let at = 0; at < 200; at++) talosCache.follow({ ...TARGET, machineId: `other-${at}` });
  talosCache.follow({ ...TARGET, boot: "boot-2" });
  await fixture.until(() => fixture.asked() > 128 && fixture.asked() === opened.length);
  deepStrictEqual([opened.length, opened.at(-1)], [130, "boot-2"]);
});

for (const [stallMs, expected] of [[180_000, "reconnecting"], [10_000, "down"]] as const) {
  Deno.test(`a session that ends after a stall of ${stallMs} ms is ${expected}`, async () => {
    let nowMs = 0;
    await using fixture = await startFixture(undefined, {
      nowMs: () => nowMs,
      sleep: (_ms, signal) => systemClock.sleep(1, signal),
      listening: () => listeningFrom(0, [600_000 - stallMs, 600_000]),
    });
    const { talosCache, told, until } = fixture;
    talosCache.follow(TARGET);
    await until(() => fixture.asked() === 1);
    fixture.answer(0);
    await until(() => told.length === 1);
    nowMs = 600_000;
    fixture.cutOff();
    await until(() => told.length === 2);
    deepStrictEqual(told, ["boot-1 up", `boot-1 ${expected}`]);
  });
}
