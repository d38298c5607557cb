// SPDX-License-Identifier: AGPL-3.0-or-later

/** Deletes the resources of a protected cluster through the state API, as Terraform and `omnictl` do. @module */

import { deepStrictEqual, match, ok, rejects } from "node:assert/strict";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineClass } from "../../../resources/machine/machine.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { deleteChange } from "../../../cli/ctl/plan/change_set.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { labelsOf } from "../world/world.ts";
import { allowWipes, expectHold, send, WORKERS } from "./protected_cluster.ts";

const WORKER_SET = labelsOf(false)[LABEL_MACHINE_SET] ?? "";

/** Any wipe of a machine that a test has not allowed fails it. */
function start(): Promise<Fixture> {
  return startFixture({ spares: 0 });
}

function tearDown(fixture: Fixture, ...names: string[]): Promise<void> {
  const refs = names.map((name) => refOf(MachineSetNode, fixture.machine(name).id));
  return send(fixture, (state) => Promise.all(refs.map((ref) => state.teardown(ref))));
}

Deno.test("parallel deletions of all machines wipe nothing, and can be canceled one by one", async () => {
  await using fixture = await start();
  const names = [...WORKERS, "cp-1", "cp-2"];
  await tearDown(fixture, ...names);
  await rejects(tearDown(fixture, "cp-3"), /last control plane/);
  await expectHold(fixture, 5);
  match((await fixture.run(["rollout", "approve", "one"])).output, /data would be lost/);
  for (const name of names) {
    await fixture.ctl(`machine wipe ${name} --cancel`);
    await fixture.wait(1);
  }
  deepStrictEqual(fixture.site.calls.all.map(({ action }) => action), []);
  ok(fixture.site.list(MachineSetNode).every(({ metadata }) => metadata.phase === "running"));
  match(await fixture.ctl("risk list"), /^(?![^]*DeletionProtected)/);
});

Deno.test("deletions that are seconds and a restart apart wait together for one approval", async () => {
  await using fixture = await start();
  await tearDown(fixture, "worker-1");
  await fixture.wait(1 / 3);
  // An older client starts a deletion with an update.
  const { metadata } = fixture.world.get(MachineSetNode, fixture.machine("worker-2").id);
  const draft = draftOf(MachineSetNode, { ...metadata, phase: "tearingDown" }, { spec: {} });
  await send(fixture, (state) => state.update(draft));
  await fixture.wait(1 / 3);
  await fixture.restartServer();
  const { id } = fixture.machine("worker-3");
  await fixture.site.user.client.insist(({ changeSets }) =>
    changeSets.apply({ changes: [deleteChange(refOf(MachineSetNode, id))] })
  );
  const approval = await expectHold(fixture, 3);
  await fixture.restartServer();
  deepStrictEqual(await expectHold(fixture, 3), approval);
  const untilWiped = allowWipes(fixture, WORKERS);
  match(await fixture.ctl(approval), /DATA LOSS.*wipes 3 machines.*worker-3/);
  await untilWiped();
});

Deno.test("a hold ends a drain that has begun", async () => {
  await using fixture = await start();
  const { id } = fixture.machine("worker-1");
  const isCordoned = () => fixture.world.nodes.get(id)?.isCordoned === true;
  fixture.blockDrain("worker-1");
  await tearDown(fixture, "worker-1");
  await fixture.site.until("the drain begins", isCordoned);
  await tearDown(fixture, "worker-2", "worker-3");
  await expectHold(fixture, 3);
  ok(!isCordoned(), fixture.site.timeline);
});

Deno.test("a scale-down needs nobody, and a client that waits for each deletion stops at the last worker", async () => {
  await using fixture = await start();
  const untilWiped = allowWipes(fixture, ["worker-1", "worker-2"]);
  await tearDown(fixture, "worker-1", "worker-2");
  await untilWiped();
  await fixture.wait(1);
  await tearDown(fixture, "worker-3");
  await expectHold(fixture, 1);
  const untilLastWiped = allowWipes(fixture, ["worker-3"]);
  match(await fixture.ctl("cluster set one --deletion-protection off"), /DATA LOSS.*worker-3/);
  await untilLastWiped();
});

Deno.test("a removal with a plan empties a set without a further approval", async () => {
  await using fixture = await start();
  const untilWiped = allowWipes(fixture, WORKERS);
  await fixture.ctl(`cluster scale one --remove ${WORKERS} --no-wait`);
  await untilWiped();
});

fullTest("the autoscaler empties a set without an approval", async () => {
  await using fixture = await start();
  const { user } = fixture.site;
  await user.put(MachineClass, "any", { spec: { matchLabels: ["!none"] } });
  await user.edit(MachineSet, WORKER_SET, { machineAllocation: { name: "any", machineCount: 3 } }, {
    [`${AUTOSCALER_PREFIX}min`]: "0",
    [`${AUTOSCALER_PREFIX}max`]: "3",
    [`${AUTOSCALER_PREFIX}capacity`]: "cpu=4,memory=8Gi",
  });
  await fixture.wait(1);
  const untilWiped = allowWipes(fixture, WORKERS);
  const remove = WORKERS.map((name) => fixture.machine(name).id);
  const value = { cluster: "one", set: WORKER_SET, autoscaleBy: 0, remove };
  await user.client.insist(({ changeSets }) =>
    changeSets.run({ operation: { case: "scale", value } })
  );
  await untilWiped();
});

fullTest("auto-repair replaces the only machine of a set without an approval", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 1 });
  const { site } = fixture;
  site.extraControllers = [...site.extraControllers, "repair."];
  await fixture.restartServer();
  await site.user.put(MachineClass, "any", { spec: { matchLabels: ["pool"] } });
  await site.user.edit(MachineSet, WORKER_SET, {
    machineAllocation: { name: "any", machineCount: 1 },
  });
  await fixture.ctl("cluster set one --repair-after 2m");
  const [broken, spare] = [fixture.machine("worker-1"), fixture.machine("spare-1")];
  fixture.losses.erasable.add(broken.id).add(spare.id);
  fixture.isolate("worker-1");
  await site.until("the broken machine is wiped", () => broken.config === undefined);
  ok(spare.config, site.timeline);
});

for (const machineCount of [1, 3]) {
  Deno.test(`a sync that trades 3 listed machines for ${machineCount} of a class wipes nothing`, async () => {
    await using fixture = await start();
    await fixture.site.user.put(MachineClass, "any", { spec: { matchLabels: ["!none"] } });
    const machineAllocation = { name: "any", machineCount };
    await fixture.site.user.edit(MachineSet, WORKER_SET, { machineAllocation });
    await fixture.wait(1 / 3);
    await tearDown(fixture, ...WORKERS);
    await expectHold(fixture, 3);
  });
}

Deno.test("a machine set with machines is deleted only after an approval", async () => {
  await using fixture = await start();
  const deleteSet = () => send(fixture, (state) => state.teardown(refOf(MachineSet, WORKER_SET)));
  const refusal = await deleteSet().then(() => "", String);
  match(refusal, /would wipe 3 machines/);
  await fixture.ctl(/rollout approve one-\w+/.exec(refusal)?.[0] ?? "");
  await fixture.wait(1);
  const untilWiped = allowWipes(fixture, WORKERS);
  fixture.losses.acceptsOutage = true;
  await deleteSet();
  await untilWiped();
});

function unregister(fixture: Fixture, name: string, type: ResourceType = Link): Promise<void> {
  return send(fixture, (state) => state.teardown(refOf(type, fixture.machine(name).id)));
}

Deno.test("the last machine of a set is unregistered only after an approval", async () => {
  await using fixture = await start();
  fixture.losses.acceptsOutage = true;
  for (const name of ["worker-1", "worker-2"]) await unregister(fixture, name);
  const link = refOf(Link, fixture.machine("worker-3").id);
  await rejects(send(fixture, (state) => state.destroy(link)), /without an approval/);
  const refusal = await unregister(fixture, "worker-3", Machine).then(() => "", String);
  match(refusal, /would lose all machines of set "one-workers"/);
  await fixture.ctl(/rollout approve one-\w+/.exec(refusal)?.[0] ?? "");
  await fixture.wait(1);
  await unregister(fixture, "worker-3");
});

Deno.test("one lost control plane of three is unregistered without an approval, but not two", async () => {
  await using fixture = await start();
  fixture.losses.acceptsOutage = true;
  await unregister(fixture, "cp-3");
  await rejects(unregister(fixture, "cp-2"), /would lose half of its control planes/);
  await fixture.ctl("cluster set one --deletion-protection off");
  await unregister(fixture, "cp-2");
});

Deno.test("a machine whose removal was planned is unregistered, and a held one is not", async () => {
  await using fixture = await start();
  for (const name of WORKERS) fixture.blockDrain(name);
  await fixture.ctl("cluster scale one --remove worker-1,worker-2 --no-wait");
  await tearDown(fixture, "worker-3");
  await rejects(unregister(fixture, "worker-3"), /without an approval/);
  await unregister(fixture, "worker-1");
});
