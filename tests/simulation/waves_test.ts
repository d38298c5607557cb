// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rolls changes out in waves, with the real controllers on a virtual clock. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { INITIAL_SETTINGS, renderConfig } from "./config.ts";
import { Life, STEP_MS } from "./rollout.ts";

const LABEL = renderConfig({ ...INITIAL_SETTINGS, label: 1 });
const SYSCTL = renderConfig({ ...INITIAL_SETTINGS, sysctl: 1 });
const BAD = LABEL.replace("v: 0", "no-such-flag: x");

async function start(count: number) {
  const life = new Life(1, { hasWaves: true, workers: count });
  const { fleet } = life;
  await life.begin();
  const workers = fleet.sets[1]?.machines ?? [];
  const slots = () => peekResource(fleet.state, MachineSetSlots, "workers")?.spec.slots ?? [];
  const having = (config: string) => workers.filter((each) => each.config === config);
  /** The number of slots in each wave so far. */
  const waves: number[] = [];
  const run = async (isOver: () => boolean, seconds = 600): Promise<void> => {
    let first: bigint | undefined;
    for (; seconds > 0 && !isOver(); seconds--) {
      await fleet.report();
      await fleet.advance(STEP_MS);
      const [slot] = slots();
      if (slot === undefined) continue;
      const wave = slot.wave?.afterNumber ?? slot.number - 1n;
      waves.push(Math.max(wave === first ? waves.pop() ?? 0 : 0, slots().length));
      first = wave;
    }
  };
  const publish = async (config: string): Promise<void> => {
    for (const { id } of workers) {
      const { labels } = peekResource(fleet.state, ClusterMachineConfig, id)?.metadata ?? {};
      await fleet.put(ClusterMachineConfig, id, { data: new TextEncoder().encode(config) }, labels);
    }
  };
  const finish = async (config: string, seconds?: number): Promise<void> => {
    await publish(config);
    await run(() => having(config).length === count && slots().length === 0, seconds);
    strictEqual(having(config).length, count);
  };
  await run(() => false, 5);
  const dispose = () => fleet.close();
  return {
    fleet,
    workers,
    waves,
    slots,
    having,
    run,
    publish,
    finish,
    [Symbol.asyncDispose]: dispose,
  };
}

Deno.test("a label reaches 40 workers in waves that double", async () => {
  await using site = await start(40);
  await site.finish(LABEL, 120);
  deepStrictEqual(site.waves, [1, 2, 4, 8, 16, 9]);
});

Deno.test("a change that is not inert reaches a tenth of the workers at once", async () => {
  await using site = await start(30);
  await site.finish(SYSCTL);
  deepStrictEqual(site.waves, [1, 2, ...Array(9).fill(3)]);
});

Deno.test("the user's limit rules out waves", async () => {
  await using site = await start(5);
  const { labels } = peekResource(site.fleet.state, MachineSet, "workers")?.metadata ?? {};
  const spec = { updateStrategyConfig: { rolling: { maxParallelism: 1 } } };
  await site.fleet.put(MachineSet, "workers", spec, labels);
  await site.finish(LABEL);
  deepStrictEqual(site.waves, [1, 1, 1, 1, 1]);
});

Deno.test("the user's disruption budget limits the waves of a change that is not inert", async () => {
  await using site = await start(20);
  const annotations = { [SETTINGS.maxUnavailable.key]: "1" };
  for (const { metadata: { id, labels }, spec } of listResources(site.fleet.state, Cluster)) {
    await site.fleet.put(Cluster, id, spec, labels, annotations);
  }
  await site.publish(SYSCTL);
  await site.run(() => site.having(SYSCTL).length >= 4);
  strictEqual(Math.max(...site.waves), 1);
});

Deno.test("a revert reaches all failed workers of a wave at once", async () => {
  await using site = await start(10);
  await site.publish(LABEL);
  await site.run(() => site.having(LABEL).length === 7);
  const failed = site.workers.filter(({ id }) =>
    site.slots().some(({ machine }) => machine === id)
  );
  failed.forEach(({ components }) => components.breakKubelet());
  await site.run(() => false, 15);
  const initial = renderConfig(INITIAL_SETTINGS);
  await site.publish(initial);
  await site.run(() => false, 5);
  deepStrictEqual(failed.map(({ config }) => config === initial), [true, true, true, true]);
});

for (const [name, config, reached] of [["an inert", LABEL, 7], ["another", SYSCTL, 5]] as const) {
  Deno.test(`${name} change that cuts off a later machine stops at its wave`, async () => {
    await using site = await start(20);
    await site.publish(config);
    await site.run(() => site.having(config).length === reached);
    const last = site.slots().at(-1)?.machine;
    site.workers.filter(({ id }) => id === last).forEach((each) => each.isUnplugged = true);
    await site.run(() => false, 200);
    strictEqual(site.having(config).length, reached);
  });
}

Deno.test("a bad change that arrives during a wave reaches one worker", async () => {
  await using site = await start(16);
  await site.publish(LABEL);
  await site.run(() => site.having(LABEL).length === 15);
  await site.publish(BAD);
  await site.run(() => false, 200);
  strictEqual(site.having(BAD).length, 1);
  await site.finish(LABEL);
  deepStrictEqual(site.fleet.violations, []);
});

Deno.test("workers take turns if a change reboots them against the effect table", async () => {
  await using site = await start(5);
  // A simulated machine reboots for every line with this word.
  await site.finish(LABEL.replace("{a:", "{udev:"));
  ok(site.waves.some((size) => size > 1));
  ok(site.workers.every(({ boot }) => boot.endsWith("-boot-2")));
  deepStrictEqual(site.fleet.violations, []);
});
