// SPDX-License-Identifier: AGPL-3.0-or-later

/** Replaces a control plane that is down: only a failed one leaves before its successor runs. @module */

import { strictEqual } from "node:assert/strict";
import { repetitions } from "../../support/full_tier.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";

type Order = (fixture: Fixture) => Promise<unknown>;

const reboot: Order = (fixture) => fixture.ctl("machine reboot cp-1 --no-wait");

const ORDERS: readonly (readonly [string, Order])[] = [
  ["a requested reboot", reboot],
  ["a forced reboot", (fixture) => {
    fixture.losses.acceptsOutage = true;
    return fixture.ctl("machine reboot cp-1 --force --no-wait");
  }],
  ["an upgrade", (fixture) => fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`)],
  ["a patch", (fixture) => fixture.patch("env", 'machine: {udev: {rules: ["1"]}}')],
];

/** Replaces the control plane that the order switches off, and that stays off for this long. */
async function replaceWhileOff(fixture: Fixture, order: Order, offMs: number): Promise<Machine> {
  const { site } = fixture;
  const findOff = (): Machine | undefined =>
    site.controlPlanes.find(({ stage }) => stage === "off");
  await order(fixture);
  await site.until("a control plane is off", () => findOff() !== undefined);
  const old = findOff() ?? fixture.machine("cp-1");
  old.cutPower(offMs);
  await fixture.ctl(`machine replace ${old.id} --with spare-1 --no-wait`);
  return old;
}

function start(): Promise<Fixture> {
  return startFixture({ controlPlanes: 3, workers: 0, spares: 1 });
}

for (const [name, order] of repetitions(ORDERS)) {
  Deno.test(`a control plane that is down for ${name} stays until its successor runs`, async () => {
    await using fixture = await start();
    const old = await replaceWhileOff(fixture, order, 3 * MINUTE_MS);
    await fixture.wait(1);
    await fixture.restartServer();
    await fixture.site.until(
      "the successor is ready",
      () => fixture.machine("spare-1").isReady,
      30 * MINUTE_MS,
    );
    strictEqual(fixture.world.etcd.members.length, 4);
    fixture.losses.erasable.add(old.id);
    await fixture.site.until("it is wiped", () => old.config === undefined, 30 * MINUTE_MS);
  });
}

Deno.test("a control plane that does not return from its reboot leaves first", async () => {
  await using fixture = await start();
  const old = await replaceWhileOff(fixture, reboot, Infinity);
  await fixture.wait(10);
  fixture.site.expect("it is still a member", fixture.world.etcd.members.length === 3);
  fixture.losses.erasable.add(old.id);
  await fixture.site.until(
    "the successor is ready",
    () => fixture.machine("spare-1").isReady,
    15 * MINUTE_MS,
  );
  strictEqual(fixture.world.etcd.members.length, 3);
});
