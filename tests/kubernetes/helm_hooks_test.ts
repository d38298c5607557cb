// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A chart with hooks in a manifest group, against a real API server and compared with Helm. */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { hasProgram } from "../support/lab_server.ts";
import { type HookCluster, startHookCluster, type TestGroup } from "./helm_hooks.ts";

const MISSING = [["etcd", "--version"], ["kube-apiserver", "--version"], ["helm", "version"]]
  .filter(([name = "", ...args]) => !hasProgram(name, ...args)).map(([name]) => name);
const NOTE = MISSING.length === 0 ? "" : ` (skipped: ${MISSING.join(" and ")} not installed)`;

const INSTALL = ["check:1.0.0", "migrate:1.0.0", "seed:1.0.0 after settings-1.0.0"];
const UPGRADE = [
  "backup:2.0.0 after settings-1.0.0",
  "migrate:2.0.0 after settings-1.0.0",
  "notify:2.0.0 after settings-2.0.0",
];

function states({ status }: TestGroup): string {
  return status?.spec.objects.filter(({ state }) => state !== "applied")
    .map(({ name, state }) => `${name} ${state}`).join() ?? "";
}

async function equalsHelm(cluster: HookCluster): Promise<void> {
  const group = cluster.group("own");
  for (const [version, jobs] of [["1.0.0", INSTALL], ["2.0.0", UPGRADE]] as const) {
    await cluster.helmUpgrade("helm", version);
    deepStrictEqual(cluster.takeJobs("helm"), jobs);
    await group.sync(version);
    await group.pass();
    deepStrictEqual(cluster.takeJobs("own"), jobs);
    deepStrictEqual(await cluster.list("own"), await cluster.list("helm"));
  }
  strictEqual((await cluster.job("own", "notify")).spec.ttlSecondsAfterFinished, 0);
  await group.remove();
  deepStrictEqual(await cluster.list("own"), []);
  deepStrictEqual((await cluster.list("kube-system")).filter((name) => /release/.test(name)), []);
}

async function survivesCrashes(cluster: HookCluster): Promise<void> {
  const group = cluster.group("crash");
  for (const [version, jobs] of [["1.0.0", INSTALL], ["2.0.0", UPGRADE]] as const) {
    await group.sync(version, { crashes: true });
    deepStrictEqual(cluster.takeJobs("crash"), jobs);
  }
}

async function stopsAtAFailure(cluster: HookCluster): Promise<void> {
  const group = cluster.group("fail");
  await group.sync("1.0.0");
  cluster.takeJobs("fail");
  cluster.failing.add("migrate");
  await group.sync("2.0.0");
  await group.pass();
  strictEqual(states(group), "migrate failed");
  strictEqual(group.reason?.code, "HelmHookFailed");
  match(group.reason.message, /Job\/fail\/migrate has failed/);
  deepStrictEqual(cluster.takeJobs("fail"), UPGRADE.slice(0, 2));
  const left = await cluster.list("fail");
  ok(left.includes("configmaps/settings-1.0.0") && !left.includes("configmaps/settings-2.0.0"));
  ok(left.includes("jobs/migrate") && !left.includes("serviceaccounts/migrate"));
  cluster.failing.clear();
  await group.sync("2.0.0", { retry: "1" });
  strictEqual(states(group), "");
  await group.sync("2.0.0", { retry: "2" });
  deepStrictEqual(cluster.takeJobs("fail"), UPGRADE);
}

async function finishesAnInstallation(cluster: HookCluster): Promise<void> {
  const group = cluster.group("resume");
  cluster.failing.add("seed");
  await group.sync("1.0.0");
  strictEqual(states(group), "seed failed");
  deepStrictEqual(cluster.takeJobs("resume"), INSTALL);
  cluster.failing.clear();
  await group.sync("2.0.0");
  const jobs = [...UPGRADE.slice(0, 2), "seed:2.0.0 after settings-2.0.0"];
  deepStrictEqual(cluster.takeJobs("resume"), jobs);
}

async function adoptsAnOlderGroup(cluster: HookCluster): Promise<void> {
  for (const [namespace, isOneTime] of [["old", false], ["old-once", true]] as const) {
    const group = cluster.group(namespace, { isOneTime });
    await group.sync("1.0.0", { ignoresHooks: true });
    await cluster.finishJobs();
    cluster.takeJobs(namespace);
    await group.pass({ isUnreachable: true });
    await group.pass();
    strictEqual(states(group), "");
    await cluster.finishJobs();
    deepStrictEqual(cluster.takeJobs(namespace), []);
    await group.sync("2.0.0");
    deepStrictEqual(cluster.takeJobs(namespace), isOneTime ? [] : UPGRADE);
  }
}

async function movesAndShows(cluster: HookCluster): Promise<void> {
  const [first, moved] = [cluster.group("move"), cluster.group("move", { position: 201 })];
  await first.sync("1.0.0", { isDryRun: true });
  strictEqual(states(first).match(/(?:check|migrate|seed|backup|notify) pending/g)?.length, 4);
  deepStrictEqual(await cluster.list("move"), []);
  await first.sync("1.0.0");
  await moved.sync("1.0.0");
  match(moved.status?.spec.error ?? "", /belong to the inventory/);
  await first.remove(moved);
  await moved.pass();
  strictEqual(moved.status?.spec.error + states(moved), "");
  deepStrictEqual(cluster.takeJobs("move"), INSTALL);
}

async function takesOverFromHelm(cluster: HookCluster): Promise<void> {
  await cluster.helmUpgrade("taken", "1.0.0");
  cluster.takeJobs("taken");
  await cluster.group("taken").sync("2.0.0");
  deepStrictEqual(cluster.takeJobs("taken").map((job) => job.split(":")[0]), [
    "backup",
    "migrate",
    "notify",
  ]);
}

async function installsOnce(cluster: HookCluster): Promise<void> {
  const group = cluster.group("once", { isOneTime: true });
  await group.sync("1.0.0", { isDryRun: true });
  await group.sync("1.0.0");
  await group.sync("2.0.0");
  deepStrictEqual(cluster.takeJobs("once"), INSTALL);
}

Deno.test({
  name: `Helm hooks in a manifest group${NOTE}`,
  ignore: MISSING.length > 0,
  fn: async (t) => {
    await using cluster = await startHookCluster();
    const steps = {
      "two versions run the same Jobs and leave the same objects as with Helm": equalsHelm,
      "each hook runs once although the server crashes after every write": survivesCrashes,
      "a failed hook stops the group until it is retried": stopsAtAFailure,
      "a new version finishes a failed installation": finishesAnInstallation,
      "a group that release 0.2.0 applied runs no hook until it changes": adoptsAnOlderGroup,
      "a dry run and a move within the template run no hook": movesAndShows,
      "a release of Helm is upgraded, not installed": takesOverFromHelm,
      "a one-time group runs only its install hooks": installsOnce,
    };
    for (const [name, step] of Object.entries(steps)) await t.step(name, () => step(cluster));
  },
});
