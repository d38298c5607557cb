// SPDX-License-Identifier: AGPL-3.0-or-later

/** A template exchanges the roles of two machines, and the server finishes that by itself. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import {
  DeferredChangeSet,
  MachineReservation,
} from "../../../resources/cluster/deferred_changes.ts";
import { scenario, settle } from "../rollouts/scenario.ts";
import type { Fixture } from "../world/fixture.ts";

const SIZE = { controlPlanes: 3, workers: 2 };
const SYNC = "template sync -f FILE --allow-wipe";

async function exportSwapped(fixture: Fixture): Promise<string> {
  const [plane, worker] = [fixture.machine("cp-3").id, fixture.machine("worker-1").id];
  const template = await fixture.ctl("template export --cluster one");
  return template.replace(`- ${plane}`, "- \0").replace(`- ${worker}`, `- ${plane}`)
    .replace("\0", worker);
}

function listSets(fixture: Fixture): (string | undefined)[] {
  return ["cp-3", "worker-1"].map((name) =>
    fixture.site.list(MachineSetNode).find(({ metadata }) =>
      metadata.id === fixture.machine(name).id && metadata.phase === "running"
    )?.metadata.labels[LABEL_MACHINE_SET]
  );
}

function untilSynced(fixture: Fixture): Promise<void> {
  const { site } = fixture;
  return settle(
    fixture,
    "nothing is deferred",
    () => site.list(DeferredChangeSet).length + site.list(MachineReservation).length === 0,
  );
}

scenario("a role swap ends without its client, across a restart of the server", async (fixture) => {
  const swapped = await exportSwapped(fixture);
  for (const name of ["cp-3", "worker-1"]) fixture.losses.erasable.add(fixture.machine(name).id);
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, swapped);
  await fixture.restartServer();
  await fixture.wait(1);
  match(
    await fixture.ctl("explain one"),
    /sync adds machine \S+ to set one-\S+ after the deletion/,
  );
  strictEqual(fixture.site.list(MachineReservation).length, 2);
  await fixture.ctl("rollout resume one");
  await fixture.ctl("cluster status one --wait --timeout 25m");
  deepStrictEqual(listSets(fixture), ["one-workers", "one-control-planes"]);
  await untilSynced(fixture);
  match(await fixture.ctl(SYNC, swapped), /matches its template/);
}, SIZE);

scenario("a canceled removal keeps the old role, and the other machine moves", async (fixture) => {
  const swapped = await exportSwapped(fixture);
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, swapped);
  await fixture.ctl("machine wipe worker-1 --cancel");
  fixture.losses.erasable.add(fixture.machine("cp-3").id);
  await fixture.ctl("rollout resume one");
  await untilSynced(fixture);
  deepStrictEqual(listSets(fixture), ["one-workers", "one-workers"]);
  deepStrictEqual(fixture.site.calls.to(fixture.machine("worker-1"), "wipe"), []);
}, SIZE);

scenario("a machine that is released without a wipe gets no new role", async (fixture) => {
  const swapped = await exportSwapped(fixture);
  for (const name of ["cp-3", "worker-1"]) fixture.losses.erasable.add(fixture.machine(name).id);
  fixture.machine("worker-1").shutDown();
  await fixture.wait(7);
  await fixture.ctl(`${SYNC} --no-wait`, swapped);
  await fixture.wait(5);
  await fixture.ctl("machine release worker-1 --yes");
  await fixture.wait(1);
  deepStrictEqual(listSets(fixture), ["one-workers", undefined]);
  deepStrictEqual(fixture.site.list(DeferredChangeSet), []);
}, SIZE);

scenario("the earlier template withdraws a role swap that has not begun", async (fixture) => {
  const original = await fixture.ctl("template export --cluster one");
  const swapped = await exportSwapped(fixture);
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, swapped);
  await fixture.ctl(`${SYNC} --no-wait`, original);
  await fixture.ctl("rollout resume one");
  await untilSynced(fixture);
  deepStrictEqual(listSets(fixture), ["one-control-planes", "one-workers"]);
  deepStrictEqual(fixture.site.calls.all, []);
}, SIZE);

scenario("a sync writes nothing if its later changes would be refused", async (fixture) => {
  const template = await fixture.ctl("template export --cluster one");
  const withoutWorkers = template.slice(0, template.indexOf("---\nkind: Workers"));
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, withoutWorkers);
  const withUnknownClass = `${withoutWorkers}patches: [{name: p, inline: {machine: {env: {A: b}}}}]
---
kind: Workers
machineClass: {name: unknown, size: 1}
`;
  match(
    await fixture.refused(`${SYNC} --no-wait`, withUnknownClass),
    /\.yaml:\d+: [^]*a machine class that exists[^]*nothing was changed/,
  );
  deepStrictEqual([fixture.site.list(ConfigPatch), fixture.site.list(DeferredChangeSet)], [[], []]);
});

scenario("the plan names an installation that waits for a deletion", async (fixture) => {
  const template = await fixture.ctl("template export --cluster one");
  const withoutWorkers = template.slice(0, template.indexOf("---\nkind: Workers"));
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, withoutWorkers);
  const workers = `---\nkind: Workers\nmachines: [${fixture.machine("spare-1").id}]\n`;
  match(
    await fixture.ctl(`${SYNC} --no-wait`, withoutWorkers + workers),
    /installs Talos, which overwrites.*spare-1/,
  );
}, { spares: 1 });

scenario("a machine keeps its patch until it has left, and the sync waits", async (fixture) => {
  const { id } = fixture.machine("worker-2");
  const template = await fixture.ctl("template export --cluster one");
  const patch = `---
kind: Machine
name: ${id}
patches: [{name: own, inline: {machine: {nodeLabels: {own: x}}}}]
`;
  await fixture.ctl(`${SYNC} --wait`, template + patch);
  fixture.losses.erasable.add(id);
  const { length } = fixture.site.calls.to(fixture.machine("worker-2"), "configure");
  await fixture.ctl(SYNC, template.replace(new RegExp(` +- ${id}.*\\n`), ""));
  deepStrictEqual(fixture.site.list(ConfigPatch), []);
  strictEqual(fixture.site.calls.to(fixture.machine("worker-2"), "configure").length, length);
});
