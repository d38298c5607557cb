// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests staged upgrades through their service, with accounts. The test writes the clusters' statuses.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { TalosUpgradeStatusSpec_Phase as TalosPhase } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_BACKUP_REQUEST,
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MANAGED_BY_GITOPS,
  ANNOTATION_MANIFEST_STEP,
  ANNOTATION_OUT_OF_SYNC,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { templateWarningOf } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { grant, outcomeOf } from "../../api/testing_auth_server.ts";
import { stagedUpgrades } from "../../migrations/staged_upgrades.ts";
import { migrateWithKills } from "../../migrations/testing.ts";
import { beginRestoreChecks } from "../../restore/restore_checks.ts";
import { ALL, NEW, OLD, START_MS, startFleet } from "./testing_fleet.ts";

Deno.test("a staged upgrade needs the permission to upgrade each of its clusters", async () => {
  await using fleet = await startFleet();
  await fleet.hold();
  await grant(fleet.state, ["dev@example.com", "Operator", "a"], [
    "dev@example.com",
    "Reader",
    "b",
  ]);
  const dev = await fleet.clientOf("dev@example.com", "None");
  const reader = await fleet.clientOf("reader@example.com", "Reader");
  const weakKey = await fleet.clientOf("admin@example.com", "Admin", "Reader");
  for (const client of [dev, reader, weakKey]) {
    strictEqual(await outcomeOf(client.create(ALL)), "permissionDenied");
  }
  const named = (cluster: string) => ({ settings: { clusters: [cluster], talosVersion: NEW } });
  strictEqual(await outcomeOf(dev.create(named("c"))), "permissionDenied");
  await (await fleet.clientOf("ops@example.com", "Operator")).create({
    ...named("c"),
    name: "other",
  });
  await grant(fleet.state, ["dev@example.com", "Operator", "a"]);
  const { upgrade } = await dev.create(ALL);
  deepStrictEqual(upgrade?.spec?.clusters.map(({ name }) => name), ["a"]);
  deepStrictEqual((await dev.list({})).upgrades.map(({ name }) => name), ["u"]);
  strictEqual(await outcomeOf(dev.abort({ name: "other" })), "notFound");
  for (const verb of ["pause", "resume", "abort", "skip"] as const) {
    strictEqual(await outcomeOf(reader[verb]({ name: "u" })), "permissionDenied");
  }

  await grant(fleet.state);
  strictEqual(await fleet.settle(), "failed: failed");
  deepStrictEqual(fleet.versions(), [OLD, OLD, NEW]);
  await (await fleet.clientOf("ops@example.com", "Operator")).resume({ name: "u" });
  await fleet.settle();
  deepStrictEqual(fleet.versions(), [NEW, OLD, NEW]);
  const write = fleet.events.findLast(({ resourceType }) => resourceType === Cluster.type);
  deepStrictEqual([write?.principal?.identity, write?.userAgent], [
    "ops@example.com",
    "staged upgrade u",
  ]);
});

Deno.test("a version write is validated like that of a user", async () => {
  await using fleet = await startFleet();
  await fleet.hold();
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await removeResource(fleet.state, OfferedTalosVersion, NEW);
  strictEqual(await fleet.settle(), "failed: failed pending pending");
  match(fleet.upgrade()?.message ?? "", /stopped by a: .*spec.talosVersion is not offered/);
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
});

Deno.test("a cluster has one owner, and an abort releases it without another step", async () => {
  await using fleet = await startFleet();
  await fleet.hold();
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  const second = { settings: { clusters: ["c"], talosVersion: NEW } };
  const outcomes = await Promise.all([ops.create(ALL), ops.create(second)].map(outcomeOf));
  deepStrictEqual(outcomes.sort(), ["failedPrecondition", "ok"]);
  for (const { name } of (await ops.list({})).upgrades) await ops.abort({ name });
  await fleet.settle();
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
  const { name } = (await ops.create(second)).upgrade ?? {};
  match(name ?? "", /^upgrade-\d$/);
  await ops.abort({ name: name ?? "" });
  await rejects(ops.resume({ name: name ?? "" }), /it is aborted/);
});

Deno.test("a dry run stores nothing, reports managed clusters, and binds the plan", async () => {
  await using fleet = await startFleet();
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await fleet.declare("b", { [ANNOTATION_FROM_TEMPLATE]: "" });
  const { fingerprint, upgrade } = await ops.create({ ...ALL, dryRun: true });
  match((upgrade?.spec && templateWarningOf(upgrade.spec)) ?? "", /^1 cluster comes from/);
  await fleet.declare("a", { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" });
  await rejects(ops.create({ ...ALL, fingerprint }), /its plan has changed/);
  strictEqual(fleet.upgrade(), undefined);
  await ops.create({ name: " U ", settings: { selector: " env ", talosVersion: ` V${NEW}` } });
  match(
    fleet.upgrade()?.clusters.at(-1)?.message ?? "",
    /outdated, but managed by git source fleet/,
  );
  await fleet.declare("c", { [ANNOTATION_MANAGED_BY_GITOPS]: "Terraform" });
  await fleet.settle();
  await fleet.finish("b");
  strictEqual(await fleet.settle(), "completed: upgraded skipped skipped");
  deepStrictEqual(fleet.versions(), [OLD, NEW, OLD]);
  for (
    const [settings, message] of [
      [{ talosVersion: NEW }, /selector or by their names/],
      [{ selector: "env" }, /needs a Talos version/],
      [
        { selector: "env", talosVersion: "1.99.0" },
        /not offered; available versions: 1.12.11, 1.13.9/,
      ],
      [{ selector: "env=qa", talosVersion: NEW }, /no cluster matches/],
      [{ selector: "env", talosVersion: NEW, soakSeconds: NaN }, /spec.soak must be/],
    ] as const
  ) await rejects(ops.create({ settings }), message);
});

Deno.test("a cluster outside its window waits without taking the place of another", async () => {
  await using fleet = await startFleet();
  const windows = [{ cron: "0 2 * * *", duration: "1h" }];
  await putResource(fleet.state, ClusterMaintenance, { id: "b", spec: { windows } });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  for (const id of "ac") {
    await fleet.settle();
    await fleet.finish(id);
  }
  strictEqual(await fleet.settle(), "running: upgraded pending upgraded");
  match(fleet.upgrade()?.message ?? "", /waiting for b: .*2020-01-02T02:00/);
  strictEqual(await fleet.settle(14 * 3_600_000), "running: upgraded upgrading upgraded");
});

Deno.test("a health check that fails after the canary's upgrade holds the next wave, then stops it", async () => {
  await using fleet = await startFleet();
  const labels = { [LABEL_CLUSTER]: "a" };
  await putResource(fleet.state, KubernetesHealthCheck, { id: "ceph", labels, spec: {} });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await fleet.settle();
  await fleet.answerCheck();
  await fleet.settle();
  await fleet.finish("a");
  await fleet.settle();
  await fleet.answerCheck("degraded");
  await fleet.settle();
  strictEqual(await fleet.settle(29 * 60_000), "running: upgrading pending pending");
  strictEqual(await fleet.settle(60_000), "failed: failed pending pending");
  match(fleet.upgrade()?.message ?? "", /"ceph" fails: degraded/);
});

Deno.test("the health checks run again after the soak time", async () => {
  await using fleet = await startFleet();
  const labels = { [LABEL_CLUSTER]: "a" };
  await putResource(fleet.state, KubernetesHealthCheck, { id: "ceph", labels, spec: {} });
  const settings = { ...ALL.settings, soakSeconds: 600 };
  await (await fleet.clientOf("ops@example.com", "Operator")).create({ ...ALL, settings });
  await fleet.settle();
  await fleet.answerCheck();
  await fleet.settle();
  await fleet.finish("a");
  const windows = [{ cron: "0 2 * * *", duration: "1h" }];
  await putResource(fleet.state, ClusterMaintenance, { id: "a", spec: { windows } });
  await fleet.settle();
  await fleet.answerCheck();
  await fleet.settle();
  strictEqual(await fleet.settle(600_000), "running: upgraded pending pending");
  await fleet.answerCheck("degraded");
  strictEqual(await fleet.settle(), "running: upgraded pending pending");
  match(fleet.upgrade()?.message ?? "", /^waiting for a: health checks: "ceph" fails/);
  await fleet.answerCheck();
  strictEqual(await fleet.settle(), "running: upgraded upgrading pending");
});

Deno.test("a cluster with a locked machine waits, and a skipped canary is replaced", async () => {
  await using fleet = await startFleet();
  const node = { id: "m", labels: { [LABEL_CLUSTER]: "a" }, spec: {} };
  const annotations = { [ANNOTATION_MACHINE_LOCKED]: "" };
  await putResource(fleet.state, MachineSetNode, { ...node, annotations });
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await ops.create({ ...ALL, settings: { ...ALL.settings, canary: "a", concurrency: 2 } });
  strictEqual(await fleet.settle(), "running: pending pending pending");
  match(fleet.upgrade()?.message ?? "", /waiting for a: m is locked/);
  await ops.skip({ name: "u", cluster: "a" });
  await fleet.settle();
  deepStrictEqual(fleet.versions(), [OLD, NEW, OLD]);

  const spec = { phase: TalosPhase.Done, lastUpgradeVersion: NEW, status: "locked: n" };
  await putResource(fleet.state, TalosUpgradeStatus, { id: "b", spec });
  await fleet.settle();
  match(fleet.upgrade()?.message ?? "", /waiting for b: Talos 1.13.9: locked: n/);
  await fleet.finish("b");
  await fleet.settle();
  deepStrictEqual(fleet.versions(), [OLD, NEW, NEW]);
});

Deno.test("a backup from before a pause is taken again", async () => {
  await using fleet = await startFleet();
  const { state } = fleet;
  const store = { id: STORE_STATUS_ID, spec: { configurationName: "local" } };
  await putResource(state, EtcdBackupStoreStatus, store);
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await ops.create(ALL);
  await fleet.settle();
  await ops.pause({ name: "u" });
  const annotations = { [ANNOTATION_BACKUP_REQUEST]: String(START_MS) };
  await putResource(state, EtcdBackupStatus, { id: "a", spec: {}, annotations });
  await fleet.settle(86_400_000);
  strictEqual(fleet.upgrade()?.clusters[0]?.step, 1);
  await ops.resume({ name: "u" });
  await fleet.settle();
  strictEqual(fleet.upgrade()?.clusters[0]?.step, 0);
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
});

Deno.test("the bootstrap manifests that still differ are named", async () => {
  await using fleet = await startFleet();
  const settings = { clusters: ["a"], kubernetesVersion: "1.35.0" };
  await (await fleet.clientOf("ops@example.com", "Operator")).create({ name: "u", settings });
  await fleet.settle();
  await fleet.finish("a");
  strictEqual(await fleet.settle(), "completed: upgraded");
  match(
    fleet.upgrade()?.clusters[0]?.message ?? "",
    /still differ: ConfigMap kube-system\/coredns/,
  );
});

Deno.test("a cluster that has the target versions is up to date only if its upgrade has finished", async () => {
  await using fleet = await startFleet();
  const { state } = fleet;
  const spec = { phase: TalosPhase.Failed, error: "it does not boot" };
  await putResource(state, TalosUpgradeStatus, { id: "a", spec });
  const annotations = {
    [ANNOTATION_MANIFEST_STEP]: "pending",
    [ANNOTATION_OUT_OF_SYNC]: "kube-proxy",
  };
  for (const type of [KubernetesUpgradeStatus, KubernetesUpgradeManifestStatus]) {
    await putResource(state, type, { id: "b", spec: {}, annotations });
  }
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  const { upgrade } = await ops.create({ settings: { selector: "env", talosVersion: OLD } });
  deepStrictEqual(upgrade?.spec?.clusters.map(({ code, message }) => `${code}: ${message}`), [
    "EarlierUpgradeUnfinished: it has the target versions, but an earlier upgrade has not " +
    "finished: it does not boot",
    "ManifestsLeftToApply: bootstrap manifests still differ: kube-proxy",
    "ClusterSkipped: up to date",
  ]);
});

Deno.test("a restore pauses a staged upgrade, and a later restart does not", async () => {
  await using fleet = await startFleet();
  await fleet.hold();
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await ops.create(ALL);
  // No RestoreCheck exists, as if all of them had ended while the server started.
  await fleet.restart(async () => {
    for (const id of "abc") await removeResource(fleet.state, ClusterMachine, id);
    await beginRestoreChecks(fleet.state, START_MS);
  });
  strictEqual(await fleet.settle(3_600_000), "paused: pending pending pending");
  await ops.resume({ name: "u" });
  await fleet.restart(() => putResource(fleet.state, RestoreCheck, { id: "c", spec: {} }));
  strictEqual(await fleet.settle(60_000), "running: upgrading pending pending");
});

Deno.test("a cluster that becomes unready during its health checks fails", async () => {
  await using fleet = await startFleet();
  const labels = { [LABEL_CLUSTER]: "a" };
  await putResource(fleet.state, KubernetesHealthCheck, { id: "ceph", labels, spec: {} });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await fleet.settle();
  await fleet.answerCheck();
  await fleet.settle();
  await fleet.finish("a");
  await fleet.settle();
  await putResource(fleet.state, ClusterStatus, { id: "a", spec: { ready: false } });
  await fleet.settle();
  strictEqual(await fleet.settle(5 * 60_000), "failed: failed pending pending");
  strictEqual(fleet.upgrade()?.clusters[0]?.code, "ClusterUnhealthyAfterUpgrade");
});

Deno.test("applying the same spec again undoes no command and restarts nothing", async () => {
  await using fleet = await startFleet();
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await fleet.apply({ paused: true });
  strictEqual(await fleet.settle(), "paused: pending pending pending");
  await rejects(ops.resume({ name: "u" }), /"paused: true"/);
  await fleet.apply();
  strictEqual(await fleet.settle(), "running: upgrading pending pending");
  await rejects(fleet.apply({ canary: "b" }), /spec.canary cannot change once/);
  await ops.pause({ name: "u" });
  await fleet.finish("a");
  await fleet.apply({ concurrency: 2 }, { account: "other@example.com" });
  strictEqual(await fleet.settle(), "paused: upgraded pending pending");
  deepStrictEqual([fleet.upgrade()?.account, fleet.upgrade()?.settings?.concurrency], [
    "other@example.com",
    2,
  ]);
  await ops.abort({ name: "u" });
  await fleet.apply();
  strictEqual(await fleet.settle(), "aborted: upgraded skipped skipped");
  deepStrictEqual(fleet.versions(), [NEW, OLD, OLD]);
  await fleet.apply({ kubernetesVersion: "1.35.0" });
  strictEqual(await fleet.settle(), "running: upgrading pending pending");
});

Deno.test("an applied staged upgrade waits until its clusters exist and have no other", async () => {
  await using fleet = await startFleet();
  await fleet.apply({ paused: true }, { id: "first" });
  await fleet.apply({ selector: "", clusters: ["a", "d"] });
  await fleet.settle();
  match(fleet.upgrade()?.message ?? "", /"d" does not exist/);
  await fleet.declare("d");
  await fleet.settle();
  match(fleet.upgrade()?.message ?? "", /belongs to staged upgrade "first"/);
  deepStrictEqual((await (await fleet.clientOf("dev@example.com", "None")).list({})).upgrades, []);
  await removeResource(fleet.state, StagedUpgradeConfig, "first");
  const reader = await fleet.clientOf("reader@example.com", "Reader");
  for await (const { upgrades } of reader.watch({ name: "u" })) {
    if (upgrades[0]?.spec?.clusters[0]?.stepStartedMs) break;
  }
  deepStrictEqual(fleet.versions(), [NEW, OLD, OLD]);
});

Deno.test("a staged upgrade that release 0.2.0 stored in the middle is migrated, and finishes", async () => {
  await using fleet = await startFleet();
  await fleet.apply({ selector: "", clusters: ["b", "a"], soak: "90s" });
  await fleet.settle();
  const spec = fleet.upgrade();
  ok(spec?.settings);
  const old = { id: "u", spec: { ...spec, settings: { ...spec.settings, clusters: ["b", "a"] } } };
  const storeOld = (state: StateCore) => putResource(state, StagedUpgrade, old);
  await migrateWithKills(stagedUpgrades, storeOld);
  await removeResource(fleet.state, StagedUpgradeConfig, "u");
  strictEqual(await fleet.settle(), undefined);
  await fleet.restart(() => storeOld(fleet.state).then(() => stagedUpgrades.run(fleet.state)));
  await fleet.finish("a");
  strictEqual(await fleet.settle(), "running: upgraded pending");
  await fleet.settle(90_000);
  await fleet.finish("b");
  strictEqual(await fleet.settle(), "completed: upgraded upgraded");
  deepStrictEqual(fleet.versions(), [NEW, NEW, OLD]);
});

Deno.test("a step is dropped if the spec is paused while the step's write is checked", async () => {
  await using fleet = await startFleet();
  const { state, authorizer } = fleet;
  const callerFor = authorizer.callerFor.bind(authorizer);
  let pausing: Promise<void> | undefined;
  // The port asks for the caller after the plan, and before it checks the write.
  authorizer.callerFor = (...args) => {
    const spec = peekResource(state, StagedUpgradeConfig, "u")?.spec;
    ok(spec);
    pausing ??= putResource(state, StagedUpgradeConfig, {
      id: "u",
      spec: { ...spec, paused: true },
    });
    return callerFor(...args);
  };
  await fleet.apply();
  strictEqual(await fleet.settle(), "paused: upgrading pending pending");
  await pausing;
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
});
