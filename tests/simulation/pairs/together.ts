// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs several operations through the real CLI, without any fault. They must end without a person. @module */

import { Rollout } from "../../../resources/rollout/rollout.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import { MINUTE_MS } from "../world/site.ts";
import { type Operation, OPERATIONS } from "./operations.ts";

/** An operation has ended if no machine gets a call for this long. */
const QUIET_MS = 2 * MINUTE_MS;

/** Every ordered pair of different operations. */
export const PAIRS: readonly (readonly string[])[] = Object.keys(OPERATIONS).flatMap((
  first,
  _,
  all,
) => all.filter((next) => next !== first).map((next) => [first, next]));

/** Registers a test in which each operation starts this many seconds after the one before it. */
export function testTogether(names: readonly string[], seconds: number): void {
  Deno.test(`${names.join(" + ")}: after ${seconds} s`, async () => {
    const operations = names.flatMap((name) => OPERATIONS[name] ?? []);
    const spares = operations.map(({ line }) => Number(/spare-(\d)/.exec(line)?.[1] ?? 0));
    await using fixture = await startFixture({ workers: 2, spares: Math.max(...spares) });
    const { site, world } = fixture;
    await fixture.wait(0.2);
    const boots = new Map(world.machines.map((machine) => [machine, machine.boots]));
    site.onStep.push(() => {
      for (const { code, reason } of site.callsForPerson) {
        world.violate("false call", `${code}: ${reason}`);
      }
    });
    const accepted = await startAll(fixture, operations, seconds);
    site.expect("the first command is accepted", accepted[0] === operations[0]);
    await untilEnded(fixture);
    for (const [machine, before] of boots) {
      const { hostname } = machine;
      const isInstalled = hostname.startsWith("spare") || site.calls.to(machine, "wipe").length > 0;
      const most = accepted.filter(({ reboots }) => reboots?.test(hostname)).length +
        Number(isInstalled);
      site.expect(`${hostname} reboots at most ${most} times`, machine.boots - before <= most);
    }
  });
}

/** Returns the operations that the server has accepted. It may refuse one because of another. */
async function startAll(
  fixture: Fixture,
  operations: readonly Operation[],
  seconds: number,
): Promise<Operation[]> {
  const first = fixture.machine("cp-1").config;
  const started: Operation[] = [];
  for (const [at, operation] of operations.entries()) {
    const { line, file, wipes, goal, accepted } = operation;
    if (at > 0) await fixture.wait(seconds / 60);
    if (wipes) fixture.losses.erasable.add(fixture.machine(wipes).id);
    if ((await fixture.attempt(`${line} --no-wait`, file)).outcome !== "succeeded") continue;
    started.push(operation);
    accepted?.(fixture);
    if (goal) fixture.requireInTheEnd(line, (each) => goal(each, first));
    if (wipes) fixture.requireInTheEnd(line, ({ hostname }) => hostname !== wipes);
  }
  return started;
}

/** An operation that is stuck calls for a person at its deadline, which ends the wait too. */
function untilEnded(fixture: Fixture): Promise<void> {
  const { site, world, world: { nowMs: startMs } } = fixture;
  return site.until(
    "all operations reach their goals",
    () =>
      world.nowMs - Math.max(startMs, site.calls.all.at(-1)?.atMs ?? 0) > QUIET_MS &&
      listFaults(fixture).length === 0 && site.list(Rollout).every(({ spec }) => spec.ended),
    150 * MINUTE_MS,
  );
}
