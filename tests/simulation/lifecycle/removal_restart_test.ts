// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** Removals that begin with what a restarted or restored server has in its state. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { tearDownWithConsent } from "../../../server/changes/wipe_consent.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { repetitions } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 1 };

function isMember({ site }: Fixture, { id }: Machine): boolean {
  return site.list(ClusterMachine).some(({ metadata }) => metadata.id === id);
}

for (const what of ["node", "machine set"]) {
  Deno.test(`an expired release does not force the deletion of its ${what}`, async () => {
    await using fixture = await startFixture(SMALL);
    const [{ site, world }, worker] = [fixture, fixture.machine("worker-1")];
    fixture.blockDrain("worker-1");
    await site.stopServer();
    await site.user.put(NodeForceDestroyRequest, worker.id, { spec: {} });
    await world.clock.tick(MINUTE_MS);
    const set = world.get(MachineSetNode, worker.id).metadata.labels[LABEL_MACHINE_SET] ?? "";
    if (what !== "node") await world.state.teardown(refOf(MachineSet, set));
    await tearDownWithConsent(world.state, refOf(MachineSetNode, worker.id), "plan");
    await site.keeps("it is not wiped", () => worker.config !== undefined, 2 * MINUTE_MS);
    ok(site.waitCodes.includes("DrainBlockedByPDB"));
    deepStrictEqual(site.list(NodeForceDestroyRequest), []);
  });
}

Deno.test("the release of a leaving machine outlasts a stop of the server", async () => {
  await using fixture = await startFixture(SMALL);
  const [{ site, world }, worker] = [fixture, fixture.machine("worker-1")];
  fixture.kill("worker-1");
  await fixture.remove("worker-1");
  await fixture.wait(1);
  await site.stopServer();
  await site.user.put(NodeForceDestroyRequest, worker.id, { spec: {} });
  await world.clock.tick(MINUTE_MS);
  await site.until("it has left", () => !isMember(fixture, worker), 2 * MINUTE_MS);
});

/** Adds the spare, and returns the restore of a backup from before its first configuration. */
async function addAfterBackup(fixture: Fixture): Promise<() => Promise<void>> {
  const [{ site }, spare] = [fixture, fixture.machine("spare-1")];
  await fixture.ctl("rollout pause --all");
  await site.user.add(spare, false);
  await fixture.wait(0.5);
  ok(isMember(fixture, spare) && spare.config === undefined);
  return fixture.backUpServer();
}

async function resume(fixture: Fixture): Promise<void> {
  await fixture.ctl("rollout resume --all");
  await fixture.attempt("rollout resume one");
}

const DELETIONS: Readonly<Record<string, (fixture: Fixture) => Promise<unknown>>> = {
  "its removal": (fixture) => fixture.remove("spare-1"),
  "the deletion of its cluster": ({ losses, world }) => {
    losses.judgesDrains = false;
    for (const { id } of world.machines) losses.erasable.add(id);
    return world.state.teardown(refOf(Cluster, CLUSTER));
  },
};

for (const [name, remove] of Object.entries(DELETIONS)) {
  for (const offline of repetitions(["since the restore", "after its check", "never"])) {
    Deno.test(`${name} wipes a member that is newer than the backup (off: ${offline})`, async () => {
      await using fixture = await startFixture(SMALL);
      const [{ site }, spare] = [fixture, fixture.machine("spare-1")];
      const restore = await addAfterBackup(fixture);
      await fixture.ctl("rollout resume --all");
      await fixture.wait(2);
      ok(spare.config !== undefined);
      if (offline === "since the restore") spare.tunnelCutUntilMs = Infinity;
      await restore();
      await fixture.wait(1);
      if (offline === "after its check") spare.tunnelCutUntilMs = Infinity;
      await fixture.wait(1);
      await remove(fixture);
      await resume(fixture);
      if (offline !== "never") {
        await site.keeps("it stays a member", () => isMember(fixture, spare), 2 * MINUTE_MS);
        spare.tunnelCutUntilMs = 0;
      }
      await site.until("it has left", () => !isMember(fixture, spare), 10 * MINUTE_MS);
      strictEqual(spare.config, undefined);
      if (name === "its removal") ok(!fixture.world.nodes.has(spare.id), "its Node is deleted");
    });
  }

  for (const end of repetitions(["a release", "its return"])) {
    Deno.test(`${name} waits for ${end} if a machine may have been configured`, async () => {
      await using fixture = await startFixture(SMALL);
      const [{ site }, spare] = [fixture, fixture.machine("spare-1")];
      const restore = await addAfterBackup(fixture);
      spare.tunnelCutUntilMs = Infinity;
      await restore();
      await fixture.wait(1);
      await remove(fixture);
      await resume(fixture);
      await fixture.wait(3);
      match(await fixture.ctl("explain one"), /not\s+connected[^]*batuta ctl machine release /);
      if (end === "a release") await fixture.ctl("machine release spare-1");
      else spare.tunnelCutUntilMs = 0;
      await site.until("it has left", () => !isMember(fixture, spare), 3 * MINUTE_MS);
    });
  }
}

Deno.test("a machine that was never configured leaves without a connection", async () => {
  await using fixture = await startFixture(SMALL);
  const [{ site }, spare] = [fixture, fixture.machine("spare-1")];
  await (await addAfterBackup(fixture))();
  await fixture.wait(1);
  fixture.kill("spare-1");
  await fixture.wait(1);
  await fixture.remove("spare-1");
  await resume(fixture);
  await site.until("it has left", () => !isMember(fixture, spare), MINUTE_MS);
});
