// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server that starts from a snapshot of its disk, and is not told so, wipes no machine that was kept. @module */

import { deepStrictEqual, match } from "node:assert/strict";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

/** Takes a snapshot while a removal waits, cancels the removal, and goes back to the snapshot. */
async function loseCancellation(fixture: Fixture, command: string, times = 1): Promise<void> {
  const { site, world } = fixture;
  await site.user.pause();
  let snapshot;
  for (let count = 0; count < times; count++) {
    await fixture.ctl(`${command} --no-wait`);
    await fixture.wait(1);
    snapshot ??= site.backUp();
    await fixture.ctl(`${command} --cancel`);
    await fixture.wait(1);
  }
  await site.stopServer();
  await world.restore(snapshot ?? []);
  await site.publishCatalogue();
  await site.user.resume();
  await fixture.wait(5);
}

/** Follows the advice, and then removes the machine on purpose. */
async function expectKept(fixture: Fixture, name: string): Promise<void> {
  const machine = fixture.machine(name);
  const { output } = await fixture.run(["explain", "cluster", "one"]);
  match(output, /shows that this removal was canceled/);
  await fixture.ctl(/machine wipe \S+ --cancel/.exec(output)?.[0] ?? output);
  await fixture.wait(1);
  deepStrictEqual(
    [fixture.site.calls.to(machine, "wipe"), fixture.world.nodes.get(machine.id)?.isCordoned],
    [[], false],
  );
  await fixture.remove(name);
  await fixture.site.until("it is wiped", () => machine.config === undefined);
}

Deno.test("a removal that was canceled after the snapshot is held", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  await loseCancellation(fixture, "machine wipe worker-1");
  await expectKept(fixture, "worker-1");
});

fullTest(
  "a control plane whose removal was canceled twice after the snapshot stays in etcd",
  async () => {
    await using fixture = await startFixture({ workers: 0, spares: 0 });
    await loseCancellation(fixture, "machine wipe cp-3", 2);
    deepStrictEqual(fixture.world.etcd.voters.length, 3);
    await expectKept(fixture, "cp-3");
  },
);
