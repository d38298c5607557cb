// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// A hold is on a change: other changes pass it, and it changes no machine itself.

import { deepStrictEqual, match } from "node:assert/strict";
import type { Machine } from "../world/machine.ts";
import { CLUSTER } from "../world/world.ts";
import { planWork } from "../server/client.ts";
import { startCluster } from "../world/cluster.ts";
import { NEXT, OPERATIONS } from "./operations.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { IN_CLUSTER } from "../world/user.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { StagedStop } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";

const sysctl = (name: string, value = '"1"') => `machine: {sysctls: {test.${name}: ${value}}}`;
const has = (text: string) => (machine: Machine) => machine.config?.text.includes(text) === true;
const countWith = ({ world }: RolloutSite, name: string) =>
  world.machines.filter(has(`test.${name}`)).length;

async function rollOut(site: RolloutSite, name: string): Promise<void> {
  await site.user.patch(name, sysctl(name));
  await site.until(
    `all machines have ${name}`,
    () => countWith(site, name) === site.world.machines.length,
    15 * MINUTE_MS,
  );
}

/** A cluster in which the patch "bad" has broken its canary, and is held. */
async function startHeld(): Promise<RolloutSite> {
  const site = await startCluster({ workers: 2 });
  site.isUnhealthy = has("test.bad");
  await failPatch(site, "bad");
  site.calls.listeners.push(({ config }) => {
    if (config?.text.includes("test.bad:")) site.world.violate("hold", "the held patch is applied");
  });
  return site;
}

async function failPatch(site: RolloutSite, name: string): Promise<void> {
  await site.user.patch(name, sysctl(name));
  await site.until("the canary has the patch", () => countWith(site, name) === 1);
  await site.until("the canary is rolled back", () => countWith(site, name) === 0);
  await site.pass(2 * MINUTE_MS);
}

function pauseStaged({ user }: RolloutSite, change: object): Promise<void> {
  return user.put(StagedStop, "u", {
    spec: { clusters: [CLUSTER], changes: { [CLUSTER]: change }, isPaused: true },
  });
}

for (const name of ["Kubernetes upgrade", "CA rotation"] as const) {
  Deno.test(`a ${name} finishes beside a held patch`, async () => {
    await using site = await startHeld();
    const first = new Map(site.world.machines.map((each) => [each, each.config]));
    await OPERATIONS[name].start(site);
    await site.until(
      "all machines have the change",
      () =>
        first.entries().every(([machine, before]) =>
          before &&
          site.calls.to(machine, "configure").some((call) =>
            OPERATIONS[name].completes?.(call, before)
          )
        ),
    );
  });
}

Deno.test("a second bad patch is rolled back too, and its deletion does not release the first", async () => {
  await using site = await startHeld();
  await failPatch(site, "bad2");
  await site.stopServer();
  await site.user.delete(ConfigPatch, "bad2");
  await rollOut(site, "urgent");
});

Deno.test("a patch that needs the held one waits, as its plan says, and holds no other patch", async () => {
  await using site = await startHeld();
  const data = "machine: {sysctls: {test.bad: {$patch: delete}, test.dependent: '1'}}";
  const resource = draftOf(ConfigPatch, newMetadata(ConfigPatch, "dependent"), {
    spec: { data },
    labels: IN_CLUSTER,
  });
  const { client } = site.user;
  const plan = await client.read((api) =>
    planWork(api, [changeMessageOf({ verb: "create", resource })])
  );
  match(
    plan?.preview?.actions.map(({ text }) => text).join("\n") ?? client.refusal,
    /5 machines will wait: config patch "dependent" is not valid without "bad"/,
  );
  await site.user.patch("dependent", data);
  await rollOut(site, "urgent");
  deepStrictEqual(countWith(site, "dependent"), 0);
  await site.user.patch("bad", sysctl("bad", '"2"'));
  await site.until("the edit releases both", () => countWith(site, "dependent") === 5);
});

Deno.test("a paused staged patch stays where it is while another patch rolls out", async () => {
  await using site = await startCluster({ workers: 2 });
  await site.user.patch("staged", sysctl("staged"));
  await site.until("the canary has the patch", () => countWith(site, "staged") === 1);
  await pauseStaged(site, { patch: "staged", writtenMs: 1 });
  const calls = () => site.calls.all.filter(({ action }) => action === "configure").length;
  await site.keeps("the pause changes no machine", () => calls() === 1, 3 * MINUTE_MS);
  await rollOut(site, "urgent");
  deepStrictEqual(countWith(site, "staged"), 1);
  await site.user.delete(StagedStop, "u");
  await site.until("the rollout goes on", () => countWith(site, "staged") === 5);
});

Deno.test("a paused staged Talos upgrade stops before the next machine, and lets a patch pass", async () => {
  await using site = await startCluster({ workers: 2 });
  const upgraded = () =>
    site.world.machines.filter(({ installed }) => installed === NEXT.talos).length;
  await site.user.setVersion("talosVersion", NEXT.talos);
  await site.until("a machine is upgraded", () => upgraded() === 1);
  await pauseStaged(site, { talosVersion: NEXT.talos });
  await site.keeps("no other machine is upgraded", () => upgraded() === 1, 6 * MINUTE_MS);
  await rollOut(site, "urgent");
  deepStrictEqual(upgraded(), 1);
  await site.user.delete(StagedStop, "u");
  await site.until("the upgrade goes on", () => upgraded() === 2);
});

Deno.test("a paused staged Kubernetes upgrade stops among the workers", async () => {
  await using site = await startCluster();
  await site.user.setStrategy(1);
  const upgraded = () => site.workers.filter(has(NEXT.kubernetes)).length;
  await site.user.setVersion("kubernetesVersion", NEXT.kubernetes);
  await site.until("two workers are upgraded", () => upgraded() === 2);
  await pauseStaged(site, { kubernetesVersion: NEXT.kubernetes });
  await site.keeps("no other worker is upgraded", () => upgraded() === 2, 12 * MINUTE_MS);
  await site.user.delete(StagedStop, "u");
  await site.until("the upgrade goes on", () => upgraded() === 4);
});
