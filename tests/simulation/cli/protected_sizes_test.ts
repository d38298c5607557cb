// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lowers the sizes of a protected cluster's machine sets without a plan. @module */

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { applyChange } from "../../../cli/ctl/plan/change_set.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { withSize } from "../../../server/services/operations/resize.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { setOf } from "../world/world.ts";
import { allowWipes, expectHold, send, WORKERS } from "./protected_cluster.ts";

const PLANE_SET = setOf(true);
const WORKER_SET = setOf(false);

type Resize = (fixture: Fixture, set: string, size: number) => Promise<unknown>;

const CLIENTS = {
  "the state API": (fixture, set, size) =>
    send(fixture, (state) => state.update(withSize(fixture.world.get(MachineSet, set), size))),
  "a change set without a fingerprint": (fixture, set, size) =>
    fixture.site.user.client.insist(({ changeSets }) =>
      changeSets.apply({
        changes: [applyChange(withSize(fixture.world.get(MachineSet, set), size))],
      })
    ),
  "a scale request without a fingerprint": (fixture, set, size) => {
    const sizes = set === PLANE_SET ? { controlPlanes: size } : { workers: size };
    return fixture.site.user.client.insist(({ changeSets }) =>
      changeSets.run({ operation: { case: "scale", value: { cluster: "one", ...sizes } } })
    );
  },
} satisfies Record<string, Resize>;

/** Three control planes and three workers of a class. A wipe that is not allowed fails the test. */
async function start(): Promise<Fixture> {
  const fixture = await startFixture({ spares: 0 });
  const { user } = fixture.site;
  await user.put(MachineClass, "any", { spec: { matchLabels: ["!none"] } });
  for (const set of [PLANE_SET, WORKER_SET]) {
    await user.edit(MachineSet, set, { machineAllocation: { name: "any", machineCount: 3 } });
  }
  await fixture.wait(1);
  return fixture;
}

function countStaying({ site }: Fixture): number {
  return site.list(MachineSetNode).filter(({ metadata }) => metadata.phase === "running").length;
}

for (const [client, resize] of Object.entries(CLIENTS)) {
  Deno.test(`sizes from ${client} that take a set and two control planes wipe nothing`, async () => {
    await using fixture = await start();
    await resize(fixture, WORKER_SET, 0);
    await expectHold(fixture, 3);
    await resize(fixture, PLANE_SET, 1);
    await fixture.restartServer();
    await expectHold(fixture, 5);
    await resize(fixture, PLANE_SET, 3);
    await resize(fixture, WORKER_SET, 3);
    await fixture.wait(3);
    deepStrictEqual(countStaying(fixture), 6);
    deepStrictEqual(fixture.site.calls.all.map(({ action }) => action), []);
    match(await fixture.ctl("risk list"), /^(?![^]*DeletionProtected)/);
  });
}

for (const [client, resize] of repetitions(Object.entries(CLIENTS))) {
  Deno.test(`a scale-down from ${client} needs nobody until the last worker`, async () => {
    await using fixture = await start();
    const untilWiped = allowWipes(fixture, WORKERS);
    await resize(fixture, WORKER_SET, 1);
    await fixture.site.until("two have left", () => fixture.site.list(MachineSetNode).length === 4);
    await resize(fixture, WORKER_SET, 0);
    const approval = await expectHold(fixture, 1);
    ok(WORKERS.some((name) => fixture.machine(name).config !== undefined));
    await fixture.ctl(approval);
    await untilWiped();
  });
}

Deno.test("the advised cancellation keeps the machines of a held size", async () => {
  await using fixture = await start();
  await CLIENTS["the state API"](fixture, WORKER_SET, 0);
  await expectHold(fixture, 3);
  for (const name of WORKERS) {
    await fixture.ctl(`machine wipe ${name} --cancel`);
    await fixture.wait(1);
  }
  deepStrictEqual(countStaying(fixture), 6);
  deepStrictEqual(fixture.site.calls.all.map(({ action }) => action), []);
});

fullTest("a size with a plan empties a set without a further approval", async () => {
  await using fixture = await start();
  const untilWiped = allowWipes(fixture, WORKERS);
  await fixture.ctl("cluster scale one --workers 0 --no-wait");
  await untilWiped();
});
