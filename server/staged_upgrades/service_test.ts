// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests staged upgrades through their service, with accounts. The test writes the clusters' statuses.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { silentLogger } from "../../base/log.ts";
import { peekResource, putResource, removeResource } from "../../cosi/typed.ts";
import { StagedUpgradeService } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  KubernetesHealthCheckStatusSpec_State as CheckState,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backup_status.ts";
import { EtcdBackupStoreStatus } from "../../resources/backup/etcd_backup_store_status.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_status.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/kubernetes_health_check.ts";
import { KubernetesHealthCheckStatus } from "../../resources/kubernetes/kubernetes_health_check_status.ts";
import { KubernetesRollout } from "../../resources/kubernetes/kubernetes_rollout.ts";
import { KubernetesUpgradeManifestStatus } from "../../resources/kubernetes/kubernetes_upgrade_manifest_status.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/kubernetes_upgrade_status.ts";
import {
  ANNOTATION_BACKUP_REQUEST,
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MANAGED_BY_GITOPS,
  ANNOTATION_MANIFEST_STEP,
  ANNOTATION_OUT_OF_SYNC,
  LABEL_CLUSTER,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { checkRoundOf, StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import {
  phaseWordOf,
  stateWordOf,
  templateWarningOf,
} from "../../resources/staged_upgrades/summary.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_upgrade_status.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { createClient } from "../../rpc/client.ts";
import { grant, outcomeOf, startAuthTestServer } from "../api/testing_auth_server.ts";
import { beginRestoreChecks } from "../restore/restore_checks.ts";
import { createStagedUpgradeService } from "./service.ts";
import { StagedUpgrades } from "./staged_upgrades.ts";

const [OLD, NEW, KUBERNETES] = ["1.12.11", "1.13.9", "1.34.1"];
const START_MS = Date.UTC(2020, 0, 1, 12);
const ALL = { name: "u", settings: { selector: "env", talosVersion: NEW } };

/** A server with the ready clusters `a`, `b` and `c`. */
async function startFleet() {
  let nowMs = START_MS;
  let upgrades: StagedUpgrades | undefined;
  const server = startAuthTestServer({
    extend: (policy, parts) => {
      upgrades = new StagedUpgrades({
        ...parts,
        policy,
        applyManifests: () => Promise.resolve(["ConfigMap kube-system/coredns"]),
        clock: { nowMs: () => nowMs, sleep: () => Promise.resolve() },
        log: silentLogger,
        signal: new AbortController().signal,
      });
      return { policy, services: [createStagedUpgradeService(upgrades, parts.authorizer)] };
    },
  });
  const { state } = server;
  const specOf = (id: string) => peekResource(state, Cluster, id)?.spec;
  /** The machines reach the cluster's versions. */
  const finish = async (id: string) => {
    const { talosVersion = "", kubernetesVersion: version = "" } = specOf(id) ?? {};
    const spec = { phase: TalosPhase.Done, lastUpgradeVersion: talosVersion };
    await putResource(state, TalosUpgradeStatus, { id, spec });
    await putResource(state, KubernetesRollout, { id, spec: { version, target: version } });
  };
  const declare = (id: string, annotations = {}) =>
    putResource(state, Cluster, {
      id,
      spec: { talosVersion: OLD, kubernetesVersion: KUBERNETES },
      labels: { env: "prod" },
      annotations,
    });
  for (const id of [OLD, NEW]) {
    await putResource(state, OfferedTalosVersion, {
      id,
      spec: { compatibleKubernetesVersions: [KUBERNETES, "1.35.0"] },
    });
  }
  for (const id of "abc") {
    await declare(id);
    await putResource(state, ClusterStatus, { id, spec: { ready: true } });
    await finish(id);
  }
  const upgrade = () => peekResource(state, StagedUpgrade, "u")?.spec;
  return {
    ...server,
    finish,
    declare,
    upgrade,
    /** Reports the result of the health check of `a` in the round that is requested now. */
    answerCheck: (output = "") => {
      const [round] = upgrade()?.clusters.map(checkRoundOf) ?? [];
      ok(round);
      return putResource(state, KubernetesHealthCheckStatus, {
        id: "ceph",
        spec: { state: output ? CheckState.FAILED : CheckState.PASSED, output, checkRound: round },
      });
    },
    recover: () => upgrades?.recover(),
    versions: () => [..."abc"].map((id) => specOf(id)?.talosVersion),
    clientOf: async (name: string, role: Role, keyRole?: Role) =>
      createClient(
        StagedUpgradeService,
        (await server.as(name, role, keyRole && { keyRole })).channel,
      ),
    /** Lets time pass, reconciles until nothing changes, and returns the phase and the states. */
    settle: async (ms = 0) => {
      nowMs += ms;
      for (let round = 0; round < 12; round++) await upgrades?.reconcile();
      const spec = upgrade();
      return spec && `${phaseWordOf(spec)}: ${spec.clusters.map(stateWordOf).join(" ")}`;
    },
  };
}

Deno.test("a staged upgrade needs the permission to upgrade each of its clusters", async () => {
  await using fleet = await startFleet();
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
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await removeResource(fleet.state, OfferedTalosVersion, NEW);
  strictEqual(await fleet.settle(), "failed: failed pending pending");
  match(fleet.upgrade()?.message ?? "", /stopped by a: .*spec.talosVersion is not offered/);
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
});

Deno.test("a cluster has one owner, and an abort releases it without another step", async () => {
  await using fleet = await startFleet();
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
      [{ selector: "env", talosVersion: NEW, soakSeconds: NaN }, /soak time must be/],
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
  const store = { id: "store", spec: { configurationName: "local" } };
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
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await ops.create(ALL);
  // No RestoreCheck exists, as if all of them had ended while the server started.
  await beginRestoreChecks(fleet.state, START_MS);
  await fleet.recover();
  strictEqual(await fleet.settle(3_600_000), "paused: pending pending pending");
  await ops.resume({ name: "u" });
  await putResource(fleet.state, RestoreCheck, { id: "c", spec: {} });
  await fleet.recover();
  strictEqual(await fleet.settle(60_000), "running: upgrading pending pending");
});

Deno.test("a cluster that becomes unready during its health checks fails", async () => {
  await using fleet = await startFleet();
  const labels = { [LABEL_CLUSTER]: "a" };
  await putResource(fleet.state, KubernetesHealthCheck, { id: "ceph", labels, spec: {} });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await fleet.settle();
  await fleet.finish("a");
  await fleet.settle();
  await putResource(fleet.state, ClusterStatus, { id: "a", spec: { ready: false } });
  await fleet.settle();
  strictEqual(await fleet.settle(5 * 60_000), "failed: failed pending pending");
});
