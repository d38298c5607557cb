// SPDX-License-Identifier: AGPL-3.0-or-later

/** A template exchanges the roles of two machines, and the server finishes that by itself. @module */

import { deepStrictEqual, fail, match, strictEqual } from "node:assert/strict";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { put } from "../../../server/changes/testing.ts";
import {
  DeferredChangeSet,
  MachineReservation,
} from "../../../resources/cluster/deferred_changes.ts";
import { fullScenario, has, push, scenario, settle } from "../rollouts/scenario.ts";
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

fullScenario("a machine that is released without a wipe gets no new role", async (fixture) => {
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

fullScenario("a machine keeps its patch until it has left, and the sync waits", async (fixture) => {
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

function withOwnPatch(template: string, id: string, inline: string): string {
  return `${template}---\nkind: Machine\nname: ${id}\npatches: [{name: own, inline: ${inline}}]\n`;
}

scenario(
  "a patch that is invalid in the new role refuses the swap before any wipe",
  async (fixture) => {
    const { id } = fixture.machine("cp-3");
    const onlyOnPlanes = "{cluster: {etcd: {extraArgs: {snapshot-count: '5000'}}}}";
    const swapped = await exportSwapped(fixture);
    const original = await fixture.ctl("template export --cluster one");
    await fixture.ctl("rollout pause one");
    const expectRefusal = async () => {
      match(
        await fixture.refused(`${SYNC} --no-wait`, withOwnPatch(swapped, id, onlyOnPlanes)),
        /\.yaml:\d+: .*no configuration in set one-workers: .*etcd[^]*nothing was changed/,
      );
      deepStrictEqual(listSets(fixture), ["one-control-planes", "one-workers"]);
    };
    await expectRefusal();
    await fixture.ctl(`${SYNC} --no-wait`, withOwnPatch(original, id, onlyOnPlanes));
    await fixture.wait(1);
    await expectRefusal();
    // The same sync may delete the patch.
    await fixture.ctl(`${SYNC} --dry-run`, swapped);
    await fixture.ctl("rollout resume one");
    await push(fixture, withOwnPatch(original, id, onlyOnPlanes));
    fixture.world.head = commitOf({ "cluster.yaml": withOwnPatch(swapped, id, onlyOnPlanes) });
    await fixture.site.until(
      "the git source refuses it too",
      () =>
        fixture.site.list(GitSourceStatus)[0]?.spec.errors.some(({ message }) =>
          message.includes("no configuration in set one-workers")
        ) === true,
      180_000,
    );
  },
  SIZE,
);

fullScenario("a refused part of a sync does not hold the other machine", async (fixture) => {
  const [plane, worker] = [fixture.machine("cp-3"), fixture.machine("worker-1")];
  const swapped = await exportSwapped(fixture);
  for (const { id } of [plane, worker]) fixture.losses.erasable.add(id);
  await fixture.ctl("rollout pause one");
  await fixture.ctl(
    `${SYNC} --no-wait`,
    withOwnPatch(swapped, plane.id, "{machine: {nodeLabels: {own: kept}}}"),
  );
  const [stored] = fixture.site.list(DeferredChangeSet);
  const refused = {
    change: put(MachineSetNode, fixture.machine("spare-1").id, {
      spec: {},
      labels: { [LABEL_CLUSTER]: "one", [LABEL_MACHINE_SET]: "one-deleted" },
    }),
  };
  refused.change.operation = Operation.CREATE;
  await fixture.site.user.client.apply(() => [
    put(DeferredChangeSet, "one", { spec: { entries: [refused, ...stored?.spec.entries ?? []] } }),
  ]);
  await fixture.ctl("rollout resume one");
  await settle(
    fixture,
    "both have their new role",
    () => worker.isControlPlane && has("own: kept")(plane) && !plane.isControlPlane,
  );
  strictEqual(fixture.site.list(DeferredChangeSet)[0]?.spec.entries.length, 1);
  match((await fixture.attempt("explain one")).output, /sync is refused: .*spare-1/);
}, { ...SIZE, spares: 1 });

scenario("a patch that is edited while its deletion waits is kept", async (fixture) => {
  const { id } = fixture.machine("worker-2");
  const template = await fixture.ctl("template export --cluster one");
  await fixture.ctl(`${SYNC} --wait`, withOwnPatch(template, id, "{machine: {env: {A: b}}}"));
  await fixture.ctl("rollout pause one");
  await fixture.ctl(`${SYNC} --no-wait`, template.replace(new RegExp(` +- ${id}.*\\n`), ""));
  const [{ metadata } = fail("no patch")] = fixture.site.list(ConfigPatch);
  const data = "machine: {env: {A: edited}}";
  await fixture.site.user.edit(ConfigPatch, metadata.id, { data });
  fixture.losses.erasable.add(id);
  await fixture.ctl("rollout resume one");
  await untilSynced(fixture);
  await fixture.site.until("it has left", () => fixture.site.list(MachineSetNode).length === 2);
  await fixture.wait(1);
  deepStrictEqual(fixture.site.list(ConfigPatch).map(({ spec }) => spec.data), [data]);
});
