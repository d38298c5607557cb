// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { keepSpareKeys } from "./spare_keys.ts";

/** Spare keys that are numbered from 1, in a process whose load and demand the test sets. */
function startSpareKeys(generate: (number: number) => Promise<number> = (n) => Promise.resolve(n)) {
  const stop = new AbortController();
  const sleepers: (() => void)[] = [];
  const world = { demand: 100, load: 0, cpuMs: 0, generated: 0 };
  const take = keepSpareKeys({
    generate: () => generate(++world.generated),
    demand: () => world.demand,
    cpuMs: () => world.cpuMs,
    clock: {
      sleep: async (ms) => {
        await new Promise<void>((wake) => sleepers.push(wake));
        world.cpuMs += world.load * ms;
      },
    },
    signal: stop.signal,
  });
  const endPauses = async (): Promise<void> => {
    for (let turn = 0; turn < 100; turn++) await Promise.resolve(sleepers.shift()?.());
  };
  return { world, take, endPauses, stop };
}

Deno.test("keepSpareKeys() hands out each key once, and refills until it is stopped", async () => {
  const { world, take, endPauses, stop } = startSpareKeys();
  strictEqual(world.generated, 0, "nothing is generated during start-up");
  await endPauses();
  strictEqual(world.generated, 5);
  deepStrictEqual(await Promise.all([1, 2, 3, 4, 5].map(take)), [1, 2, 3, 4, 5]);
  strictEqual(world.generated, 5);
  strictEqual(await take(), 6);
  await endPauses();
  deepStrictEqual([await take(), world.generated], [7, 11]);
  stop.abort();
  await endPauses();
  strictEqual(world.generated, 11);
});

Deno.test("keepSpareKeys() generates no more keys than could be needed", async () => {
  const { world, endPauses } = startSpareKeys();
  for (const demand of [0, 2, 3]) {
    world.demand = demand;
    await endPauses();
    strictEqual(world.generated, demand);
  }
});

Deno.test("keepSpareKeys() generates only requested keys while the process is busy", async () => {
  const { world, take, endPauses } = startSpareKeys();
  world.load = 0.9;
  await endPauses();
  deepStrictEqual([world.generated, await take()], [0, 1]);
  world.load = 0.2;
  await endPauses();
  strictEqual(world.generated, 6);
});

Deno.test("keepSpareKeys() hands out a key that is still being generated, or its failure", async () => {
  const first = Promise.withResolvers<number>();
  const { world, take, endPauses } = startSpareKeys((n) =>
    n === 1 ? first.promise : Promise.resolve(n)
  );
  await endPauses();
  const taken = take();
  strictEqual(world.generated, 1, "one key is generated at a time");
  first.reject(new Error("no entropy"));
  await rejects(taken, /no entropy/);
  await endPauses();
  strictEqual(await take(), 2);
});
