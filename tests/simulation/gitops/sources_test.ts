// SPDX-License-Identifier: AGPL-3.0-or-later

/** Git sources through the CLI: their dry runs, their pauses, and their stages in two clusters. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { machineClass } from "../../gitops/definitions.ts";
import { startWithSpares, VERSIONS } from "../lifecycle/new_clusters.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { fullTest } from "../../support/full_tier.ts";
import { receiveNotifications } from "./notifications.ts";

const CREATE = "source create fleet https://git.example/fleet.git";
const PASSWORD = "hush-password";

Deno.test("the CLI plans a source, and reports the pause and the lock that it has set", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 0 });
  const { site, world } = fixture;
  const listClasses = (): string[] => site.list(MachineClass).map(({ metadata }) => metadata.id);
  world.head = commitOf({ "fleet/a.yaml": machineClass("a") });
  const create = `${CREATE} --path fleet --password-file FILE`;
  match(await fixture.ctl(`${create} --dry-run`, PASSWORD), /Would apply[^]*Dry run/);
  deepStrictEqual([site.list(GitSource), site.list(ConfigSecret), listClasses()], [[], [], []]);

  await fixture.ctl(`${create} --interval 1h`, PASSWORD);
  world.head = commitOf({ "fleet/a.yaml": machineClass("a"), "fleet/x.yaml": machineClass("x") });
  match(await fixture.ctl("source sync fleet --dry-run"), /Would apply[^]*\bx\b/);
  deepStrictEqual(listClasses(), ["a"]);

  const pause = "rollout pause source/fleet";
  match(await fixture.ctl(`${pause} --for 2h --reason sale`), /paused until \S+: sale/);
  match(await fixture.refused("source sync fleet --dry-run"), /GitSourceSuspended/);
  await fixture.ctl(pause);
  match(await fixture.ctl(`${pause} --for 1h`), /paused: sale/);
  match(site.timeline, /lasts until you resume it/);

  await fixture.ctl("cluster lock one --reason audit");
  match(await fixture.ctl("cluster list"), /locked.*: audit/);
  await site.user.edit(Cluster, "one", {}, { [ANNOTATION_CLUSTER_LOCKED]: "locked by ann: audit" });
  match(await fixture.ctl("cluster list"), /locked by ann: audit/);
  doesNotMatch(site.timeline, new RegExp(PASSWORD));
});

const MACHINES = { a: "spare-1", b: "spare-2" };

/** Commits the clusters `a` and `b`, each of one machine. */
function commit(fixture: Fixture, talos: string, patches = ""): void {
  fixture.world.head = commitOf(Object.fromEntries(
    Object.entries(MACHINES).map(([name, machine]) => [
      `${name}.yaml`,
      `kind: Cluster\nname: ${name}\ntalos: {version: v${talos}}\n` +
      `kubernetes: {version: v${VERSIONS.kubernetes}}\npatches: [${patches}]\n` +
      `---\nkind: ControlPlane\nmachines: [${fixture.machine(machine).id}]\n`,
    ]),
  ));
}

async function startFleet(options: string): Promise<Fixture> {
  const fixture = await startWithSpares(2);
  // The only node of a cluster goes down with its pods.
  fixture.losses.judgesDrains = false;
  commit(fixture, VERSIONS.talos);
  const created = await fixture.ctl(`${CREATE} --canary b --soak 0s ${options} --wait`);
  for (const id of "ab") match(created, new RegExp(`cluster ${id} has no rollout in progress`));
  return fixture;
}

Deno.test("a commit upgrades the canary, and the other cluster after it", async () => {
  await using fixture = await startFleet("");
  const { site, world } = fixture;
  const [a, b] = [fixture.machine(MACHINES.a), fixture.machine(MACHINES.b)];
  commit(fixture, NEXT.talos);
  const started = await fixture.ctl("source sync fleet");
  const [, name = ""] = /GitUpgradeInProgress: staged upgrade (\S+):/.exec(started) ?? [];
  match(name, /^git\.fleet\./, started);
  await site.until("the canary is upgraded", () => b.version === NEXT.talos && b.isReady);
  deepStrictEqual(site.calls.to(a, "install"), []);
  await site.until("the other one is upgraded", () => a.version === NEXT.talos);
  const status = () => world.get(GitSourceStatus, "fleet").spec;
  await site.until("the source is in sync", () => status().code === "");
  deepStrictEqual(status().drift, []);
  strictEqual(world.get(StagedUpgrade, name).spec.message, "2 of 2 clusters upgraded");
});

fullTest(
  "source sync --wait outlasts the default soak time, which a user can also end",
  async () => {
    await using fixture = await startWithSpares(2);
    const { site, world } = fixture;
    fixture.losses.judgesDrains = false;
    fixture.commandTimeoutMinutes = 60;
    const versions = () => Object.values(MACHINES).map((name) => fixture.machine(name).version);
    commit(fixture, VERSIONS.talos);
    match(await fixture.ctl(`${CREATE} --wait`), /Order: +the smallest cluster first/);
    commit(fixture, NEXT.talos);
    match(await fixture.ctl("source sync fleet --wait"), /after the soak time/);
    deepStrictEqual(versions(), [NEXT.talos, NEXT.talos]);

    await fixture.ctl(`${CREATE} --replace --upgrades staged-all --soak 24h`);
    commit(fixture, NEXT.talos, "{name: a, inline: {machine: {sysctls: {a: '1'}}}}");
    await fixture.ctl("source sync fleet");
    const name = world.get(GitSourceStatus, "fleet").spec.stagedUpgrade;
    const end = `rollout resume fleet/${name} --now`;
    match(await fixture.refused(end), /no wave waits for its soak time/);
    const status = () => world.get(StagedUpgrade, name).spec;
    await site.until("the soak time", () => status().code === "StagedUpgradeSoaking");
    await fixture.ctl(`${end} --wait`);
    strictEqual(listClustersWith(fixture, "sysctls").length, 2);
  },
);

function listClustersWith(fixture: Fixture, text: string): string[] {
  return Object.entries(MACHINES).flatMap(([cluster, name]) =>
    fixture.machine(name).config?.text.includes(text) ? cluster : []
  );
}

fullTest("patches from git and a site revision reach the canary cluster first", async (t) => {
  await using fixture = await startFleet("--upgrades staged-all --approval after-canary");

  await t.step("a commit waits for an approval after its canary, and notifies", async () => {
    const received = await receiveNotifications(fixture);
    await fixture.ctl("notification create ops --type webhook --url https://hook.example/ops");
    const patch = "{name: pods, inline: {machine: {kubelet: {extraArgs: {max-pods: '200'}}}}}";
    commit(fixture, VERSIONS.talos, patch);
    const stopped = await fixture.refused("source sync fleet --wait");
    const [, name] = /"(\S+)" of git source "fleet" needs you: .*approval/.exec(stopped) ?? [];
    await fixture.site.until(
      "the notification arrives",
      () => received.some((text) => text.includes("needs an approval")),
    );
    deepStrictEqual(listClustersWith(fixture, "max-pods"), ["b"], stopped);
    await fixture.ctl(`rollout approve fleet/${name} --wait`);
    deepStrictEqual(listClustersWith(fixture, "max-pods"), ["a", "b"]);
    await fixture.ctl("source sync fleet --wait");
    deepStrictEqual(fixture.world.get(GitSourceStatus, "fleet").spec.drift, []);
  });

  await t.step("site apply changes the canary, and its revert restores it", async () => {
    const listChanged = (): string[] => listClustersWith(fixture, "ntp.example.org");
    await fixture.site.user.put(SiteRevision, "1", { spec: { timeServers: ["ntp.example.org"] } });
    const apply = "site apply a b --revision 1 --soak 0s --wait";
    const options = "--canary b --approval after-canary --name ntp";
    match(await fixture.refused(`${apply} ${options}`), /needs an approval/);
    deepStrictEqual(listChanged(), ["b"]);
    await fixture.ctl("rollout undo fleet/ntp --wait");
    deepStrictEqual(listChanged(), []);
    doesNotMatch(await fixture.ctl(apply), /no rollout to wait for/);
    deepStrictEqual(listChanged(), ["a", "b"]);
  });
});

Deno.test("a reverted upgrade reaches no further machine, until its version is committed again", async () => {
  await using fixture = await startWithSpares(2);
  const { site, world } = fixture;
  fixture.losses.judgesDrains = false;
  const [plane, worker] = [fixture.machine("spare-1"), fixture.machine("spare-2")];
  const push = (talos: string): void => {
    world.head = commitOf({
      "a.yaml": `kind: Cluster\nname: a\ntalos: {version: v${talos}}\n` +
        `kubernetes: {version: v${VERSIONS.kubernetes}}\n` +
        `---\nkind: ControlPlane\nmachines: [${plane.id}]\n` +
        `---\nkind: Workers\nmachines: [${worker.id}]\n`,
    });
  };
  push(VERSIONS.talos);
  await fixture.ctl(`${CREATE} --upgrades immediate --wait`);
  push(NEXT.talos);
  await fixture.ctl("source sync fleet");
  await site.until("the control plane is upgraded", () => plane.version === NEXT.talos);
  push(VERSIONS.talos);
  match(await fixture.refused("source sync fleet"), /GitRiskNotAcknowledged/);
  await site.keeps("the worker keeps its version", () => worker.version !== NEXT.talos, 600_000);
  match(await fixture.ctl("explain a"), /is stopped, because git source fleet has a lower version/);
  push(NEXT.talos);
  await fixture.ctl("source sync fleet");
  await site.until("the worker is upgraded", () => worker.version === NEXT.talos);
});
