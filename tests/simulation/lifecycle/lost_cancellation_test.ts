// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server that starts from a snapshot of its disk, and is not told so, wipes no machine that was kept. @module */

import { deepStrictEqual, match } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { fullTest } from "../../support/full_tier.ts";
import { wrapPorts } from "../rollouts/scenario.ts";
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

Deno.test("a call that Kubernetes does not answer lifts no such hold", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  await loseCancellation(fixture, "machine wipe worker-1");
  let calls = 0;
  await wrapPorts(fixture, (ports) => {
    const listNodes: typeof ports.kubernetes.listNodes = (...args) =>
      ++calls % 5 === 0
        ? Promise.reject(new CodedError("unavailable", "no answer"))
        : ports.kubernetes.listNodes(...args);
    return { ...ports, kubernetes: { ...ports.kubernetes, listNodes } };
  });
  await fixture.wait(5);
  deepStrictEqual([calls > 20, fixture.site.calls.to(fixture.machine("worker-1"), "wipe")], [
    true,
    [],
  ]);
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
