// SPDX-License-Identifier: AGPL-3.0-or-later

/** Only the server records what allows a wipe, and removals without a record add up. @module */

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { type Metadata, refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { draftOf, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { consentOf } from "../../../resources/cluster/wipe_consent.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_WIPE_CONSENT,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { repetitions } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { setOf } from "../world/world.ts";
import { removal } from "../../../ui/core/preview/steps.ts";
import { confirm, previewOf } from "./page.ts";
import { allowWipes, expectHold, send } from "./protected_cluster.ts";

const MARKS = {
  [ANNOTATION_WIPE_CONSENT]: "plan",
  [ANNOTATION_MAY_DRAIN]: "",
  [ANNOTATION_MAY_LEAVE]: "",
};

function nodeOf(fixture: Fixture, name: string): Metadata {
  return fixture.world.get(MachineSetNode, fixture.machine(name).id).metadata;
}

function update(fixture: Fixture, name: string, changes: Partial<Metadata>): Promise<void> {
  const draft = draftOf(MachineSetNode, { ...nodeOf(fixture, name), ...changes }, { spec: {} });
  return send(fixture, (state) => state.update(draft));
}

function tearDown(fixture: Fixture, name: string): Promise<void> {
  return send(fixture, (state) => state.teardown(nodeOf(fixture, name)));
}

/** Deletes a node, and waits until it is gone, as Terraform does. */
async function removeAndWait(fixture: Fixture, name: string): Promise<void> {
  const { id, created } = nodeOf(fixture, name);
  fixture.losses.erasable.add(id);
  await tearDown(fixture, name);
  await fixture.site.until(
    `${name} has left`,
    () => peekResource(fixture.world.state, MachineSetNode, id)?.metadata.created !== created,
  );
}

Deno.test("a client can neither write a consent, nor keep one for a later deletion", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const name = "worker-1";
  await update(fixture, name, { annotations: MARKS, phase: "tearingDown" });
  await expectHold(fixture, 1);
  await update(fixture, name, { annotations: MARKS, finalizers: [] });
  await expectHold(fixture, 1);
  await fixture.ctl(`machine wipe ${name} --cancel`);

  await fixture.site.user.pause();
  await fixture.ctl(`machine wipe ${name} --no-wait`);
  strictEqual(consentOf(nodeOf(fixture, name)), "plan");
  await update(fixture, name, { phase: "running" });
  await update(fixture, name, { annotations: MARKS });
  await tearDown(fixture, name);
  await fixture.site.user.resume();
  await expectHold(fixture, 1);
  await fixture.ctl(`machine wipe ${name} --cancel`);

  const machine = fixture.machine(name).id;
  await fixture.site.user.client.insist(({ machines }) => machines.wipe({ machine }));
  const approval = await expectHold(fixture, 1);
  const untilWiped = allowWipes(fixture, [name]);
  await fixture.ctl(approval);
  await untilWiped();
});

Deno.test("a client that waits for each deletion stops before half of the control planes, also after a restart", async () => {
  await using fixture = await startFixture({ controlPlanes: 5, workers: 0, spares: 0 });
  await removeAndWait(fixture, "cp-5");
  await removeAndWait(fixture, "cp-4");
  await fixture.restartServer();
  const link = refOf(Link, fixture.machine("cp-3").id);
  await rejects(send(fixture, (state) => state.teardown(link)), /half of its control planes/);
  await tearDown(fixture, "cp-3");
  const approval = await expectHold(fixture, 1);
  const untilWiped = allowWipes(fixture, ["cp-3"]);
  await fixture.ctl(approval);
  await untilWiped();
});

Deno.test("a client that waits for each deletion does not wipe a whole set that its class refills", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { site } = fixture;
  await site.user.put(MachineClass, "any", { spec: { matchLabels: ["!none"] } });
  await site.user.edit(MachineSet, setOf(false), {
    machineAllocation: { name: "any", machineCount: 2 },
  });
  await fixture.wait(1);
  await removeAndWait(fixture, "worker-1");
  await site.until("it has joined again", () => site.list(MachineSetNode).length === 3);
  await fixture.wait(5);
  await tearDown(fixture, "worker-2");
  await expectHold(fixture, 1);
});

Deno.test("a deletion that a person has confirmed needs no approval", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  fixture.losses.erasable.add(fixture.machine("worker-1").id);
  const { outcome, output } = await fixture.run(["delete", "machinesetnode", "worker-1"], "y");
  match(output, /wipes 1 machine[^]*removed/);
  deepStrictEqual([outcome, fixture.machine("worker-1").config], ["succeeded", undefined]);
});

for (const type of repetitions([MachineSetNode, MachineSet])) {
  Deno.test(`the deletion of a ${type.display.displayType} that a page has shown needs no approval`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
    const id = type === MachineSet ? setOf(false) : fixture.machine("worker-1").id;
    const steps = [removal<ResourceType>(type, fixture.world.get<ResourceType>(type, id))];
    const untilWiped = allowWipes(fixture, ["worker-1"]);
    fixture.losses.acceptsOutage = true;
    await confirm(fixture, await previewOf(fixture, { plan: () => ({ steps }) }));
    await untilWiped();
  });
}
