// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rolls changes out in waves, with the real controllers on a virtual clock. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";
import { setOf } from "../world/world.ts";
import { limitBadFlags, limitUnavailable } from "./availability.ts";
import { startCluster } from "../world/cluster.ts";
import { setUnplugged } from "./life.ts";

const LABEL = 'machine: {nodeLabels: {a: "1"}}';
const SYSCTL = 'machine: {sysctls: {a: "1"}}';
const BAD =
  'machine: {nodeLabels: {a: "1"}, kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}';

async function start(count: number) {
  const live = await startCluster({
    controlPlanes: 1,
    workers: count,
  });
  const { workers, user, world } = live;
  live.stepMs = 1_000;
  const slots = () => peekResource(world.state, MachineSetSlots, setOf(false))?.spec.slots ?? [];
  const having = (config: string) =>
    workers.filter((each) =>
      each.config?.text.includes(config === BAD ? "no-such-value" : ': "1"')
    );
  /** The number of slots in each wave so far. */
  const waves: number[] = [];
  const run = async (isOver: () => boolean, seconds = 600): Promise<void> => {
    let first: bigint | undefined;
    for (; seconds > 0 && !isOver(); seconds--) {
      await live.step();
      const [slot] = slots();
      if (slot === undefined) continue;
      const wave = slot.wave?.afterNumber ?? slot.number - 1n;
      waves.push(Math.max(wave === first ? waves.pop() ?? 0 : 0, slots().length));
      first = wave;
    }
  };
  const publish = (config: string): Promise<void> =>
    user.patch("change", config, { [LABEL_MACHINE_SET]: setOf(false) });
  const finish = async (config: string, seconds?: number): Promise<void> => {
    await publish(config);
    const isDone = (): boolean => having(config).length === count && having(BAD).length === 0;
    await run(() => isDone() && slots().length === 0, seconds);
    live.expect("all workers get the patch", isDone());
  };
  await run(() => false, 5);
  const dispose = () => live[Symbol.asyncDispose]();
  return {
    live,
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

fullTest("a label reaches 40 workers in waves that grow tenfold", async () => {
  await using site = await start(40);
  await site.finish(LABEL, 120);
  deepStrictEqual(site.waves, [1, 10, 29]);
});

fullTest("a change that is not inert reaches a tenth of the workers at once", async () => {
  await using site = await start(30);
  await site.finish(SYSCTL);
  deepStrictEqual(site.waves, [1, 2, ...Array(9).fill(3)]);
});

Deno.test("the user's limit rules out waves", async () => {
  await using site = await start(5);
  await site.live.user.setStrategy(1);
  await site.finish(LABEL);
  deepStrictEqual(site.waves, [1, 1, 1, 1, 1]);
});

Deno.test("the user's disruption budget limits the waves of a change that is not inert", async () => {
  await using site = await start(20);
  await site.live.user.setBudget(1);
  await site.publish(SYSCTL);
  await site.run(() => site.having(SYSCTL).length >= 4);
  strictEqual(Math.max(...site.waves), 1);
});

fullTest("a revert reaches all failed workers of a wave at once", async () => {
  await using site = await start(20);
  await site.publish(LABEL);
  await site.run(() => site.having(LABEL).length === 11);
  const failed = site.workers.filter(({ id }) =>
    site.slots().some(({ machine }) => machine === id)
  );
  failed.forEach(({ components }) => components?.breakKubelet());
  await site.run(() => false, 15);
  await site.live.user.delete(ConfigPatch, "change");
  await site.run(() => false, 5);
  deepStrictEqual(
    failed.map(({ config }) => config?.settings.label === undefined),
    Array(10).fill(true),
  );
});

for (
  const [name, config, reached] of repetitions(
    [["an inert", LABEL, 11], ["another", SYSCTL, 5]] as const,
  )
) {
  Deno.test(`${name} change that cuts off a later machine stops at its wave`, async () => {
    await using site = await start(20);
    await site.publish(config);
    await site.run(() => site.having(config).length === reached);
    const last = site.slots().at(-1)?.machine;
    site.workers.filter(({ id }) => id === last).forEach((each) => setUnplugged(each, true));
    await site.run(() => false, 200);
    strictEqual(site.having(config).length, reached);
  });
}

Deno.test("a bad change that arrives during a wave reaches one worker", async () => {
  await using site = await start(20);
  limitUnavailable(site.live, 1);
  limitBadFlags(site.live, 1);
  await site.publish(LABEL);
  await site.run(() => site.having(LABEL).length === 11);
  await site.publish(BAD);
  await site.run(() => false, 200);
  const reached = site.live.calls.all.filter(({ config }) =>
    config?.text.includes("no-such-value")
  );
  strictEqual(new Set(reached.map(({ machine }) => machine)).size, 1);
  await site.finish(LABEL);
  deepStrictEqual(site.live.world.problems, []);
});

Deno.test("workers take turns if a change reboots them against the effect table", async () => {
  await using site = await start(5);
  limitUnavailable(site.live, 1);
  // A simulated machine reboots for this label.
  await site.finish(LABEL.replace("{a:", "{udev:"));
  ok(site.waves.some((size) => size > 1));
  ok(site.workers.every((each) => site.live.calls.to(each, "reboot").length === 1));
  deepStrictEqual(site.live.world.problems, []);
});

Deno.test("a canary whose change reboots it returns the slot that it has from a wave", async () => {
  await using site = await start(2);
  const [first, second] = site.workers;
  ok(first && second);
  await site.publish(LABEL);
  await site.run(() => site.having(LABEL).length === 2);
  // The machine in the wave is then the only possible canary.
  await site.live.user.setLock(first, true);
  await site.publish('machine: {nodeLabels: {a: "1"}, udev: {rules: [b]}}');
  const hasRebooted = () => site.live.calls.to(second, "reboot").length > 0;
  await site.run(hasRebooted, 200);
  site.live.expect("the canary reboots", hasRebooted());
});
