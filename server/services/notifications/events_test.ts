// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal, match } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { AutoRevert_State } from "../../../proto/gen/batuta/incident_pb.ts";
import { removeResource } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as ClusterState,
  StagedUpgradeSpec_Phase as StagedPhase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  EtcdBackupStatusSpec_Status as Backup,
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as MachineStage } from "../../../proto/gen/talos/machine_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineStatusSnapshot } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import {
  AutoRevertStatus,
  HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_OPEN_WAIT,
} from "../../../resources/system/controller_wait.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { MINUTE, type Settings, TestSite } from "./testing.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_MANIFEST_STEP,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";

const DAY = 1440 * MINUTE;

async function start(settings: Settings = {}): Promise<TestSite> {
  const site = new TestSite();
  await site.cluster("a", { labels: { env: "prod" } });
  await site.machine("m", { isControlPlane: true });
  await site.add("ops", settings);
  return site;
}

function lastDetails({ received }: TestSite): string {
  return (received.at(-1)?.message.alerts ?? [])
    .flatMap(({ subjects }) => subjects.map(({ name, message }) => `${name}: ${message}`)).join(
      "\n",
    );
}

/** The ways in which the state shows that the machine "m" is expected to disconnect. */
const PLANNED: Readonly<Record<string, (site: TestSite) => Promise<Stage>>> = {
  "a reboot": () => Promise.resolve(Stage.REBOOTING),
  "a reset": () => Promise.resolve(Stage.DESTROYING),
  "a shutdown": () => Promise.resolve(Stage.SHUTTING_DOWN),
  "an upgrade whose event was lost": (site) =>
    site.put(MachineUpgrade, "m", { standing: Upgrade.UPGRADING }).then(() => Stage.RUNNING),
  "a configuration change whose event was lost": (site) =>
    site.put(MachineSetSlots, "set", { slots: [{ machine: "m" }] }).then(() => Stage.RUNNING),
};

for (const [name, plan] of Object.entries(PLANNED)) {
  Deno.test(`${name} is no alert, unless the machine stays away`, async () => {
    await using site = await start();
    await site.machine("m", { isControlPlane: true, connected: false, stage: await plan(site) });
    await site.cluster("a", { ready: false, hasApi: false });
    deepEqual(await site.titlesAfter(14 * MINUTE), []);
    deepEqual(await site.titlesAfter(5 * MINUTE), [
      "[critical] cluster a: a machine is lost (and 2 more events)",
    ]);
  });
}

Deno.test("a rollout that drains a node or waits for its window is no alert", async () => {
  await using site = await start();
  // A machine set is not ready while a change is pending, even if all its machines are.
  await site.cluster("a", { ready: false });
  await site.put(MachineUpgrade, "m", { standing: Upgrade.DUE });
  deepEqual(await site.titlesAfter(20 * MINUTE), []);
});

Deno.test("a change that is planned for a lost machine does not resolve its problem", async () => {
  await using site = await start();
  await site.machine("w", { connected: false });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: a machine is lost"]);
  await site.machine("w", { connected: false, stage: Stage.DESTROYING });
  deepEqual(await site.titlesAfter(20 * MINUTE), []);
});

Deno.test("an unused machine is lost unless it was shut down or is rebooting", async () => {
  await using site = await start();
  const stages = {
    off: MachineStage.SHUTTING_DOWN,
    reset: MachineStage.RESETTING,
    dead: MachineStage.MAINTENANCE,
  };
  for (const [id, stage] of Object.entries(stages)) {
    await site.put(MachineStatusSnapshot, id, { machineStatus: { stage } });
    await site.machine(id, { cluster: "", connected: false });
  }
  await site.pass(10 * MINUTE);
  equal(lastDetails(site), "host-dead: not connected");
  await site.pass(10 * MINUTE);
  equal(lastDetails(site), "host-dead: not connected\nhost-reset: not back from a reboot");
  for (const id of Object.keys(stages)) await removeResource(site.state, Machine, id);
  equal((await site.titlesAfter(3 * MINUTE)).at(-1), "[resolved] 2 machines are lost");
});

Deno.test("a cluster's problem lasts while its lost machine boots", async () => {
  await using site = await start({ events: ["ClusterNotReady"] });
  await site.machine("m", { connected: false });
  await site.cluster("a", { ready: false });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: the cluster is not ready"]);
  await site.machine("m", { ready: false, stage: Stage.BOOTING });
  deepEqual(await site.titlesAfter(10 * MINUTE), []);
  await site.machine("m");
  await site.cluster("a");
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[resolved] cluster a: the cluster is not ready"]);
});

Deno.test("waits, unhealthy machines and git sources require action", async () => {
  await using site = await start();
  const wait = (itemId: string, itemType: string, code: string, severity = "actionRequired") =>
    site.put(ControllerWait, `${code}/${itemId}`, {
      itemId,
      itemType,
      code,
      severity,
      state: "waiting",
      reason: code,
    }, {
      labels: { [LABEL_ITEM_ID]: itemId, [LABEL_OPEN_WAIT]: "" },
    });
  await wait("m", Machine.type, "NoInstallDisk");
  await wait("a", Cluster.type, "NoInstallDisk");
  await wait("a", Cluster.type, "ManifestsFailed");
  await wait("a", Cluster.type, "ClusterPaused", "blocked");
  await wait("fleet", GitSource.type, "GitAccessDenied");
  await site.put(GitSourceStatus, "fleet", { code: "GitAccessDenied", message: "HTTP 401" });
  deepEqual(await site.titlesAfter(3 * MINUTE), [
    "[warning] action is required: NoInstallDisk (and 2 more events)",
  ]);
  equal(lastDetails(site), "host-m: NoInstallDisk\na: ManifestsFailed\ngit source fleet: HTTP 401");
  await site.machine("w", { ready: false });
  deepEqual(await site.titlesAfter(5 * MINUTE), ["[warning] cluster a: action is required"]);
  equal(site.received.at(-1)?.message.alerts[0]?.group, "MachineUnhealthy");
});

Deno.test("a crash loop and its automatic revert carry the component's error", async () => {
  await using site = await start();
  const [code, severity] = ["HealthGateFailed", "actionRequired"];
  const wait = { itemId: "m", itemType: Machine.type, code, severity, state: "waiting" };
  await site.put(ControllerWait, "gate/m", wait, { labels: { [LABEL_ITEM_ID]: "m" } });
  const [summary, errorLine, patch] = ["kubelet keeps exiting", "unknown flag: --x", { id: "p" }];
  await site.put(HealthGateFailure, "m", {
    configSha256: "1",
    summary,
    errorLine,
    patches: [patch],
  });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: action is required"]);
  equal(lastDetails(site), `host-m: ${summary} after a change of config patch "p": ${errorLine}`);
  const time = timestampFromMs(site.clock.nowMs());
  const revert = { patch, machine: "m", failure: `${summary}: ${errorLine}`, time };
  await site.put(AutoRevertStatus, "a", {
    reverts: [AutoRevert_State.SKIPPED, AutoRevert_State.REVERTED].map((state) => ({
      ...revert,
      state,
    })),
  });
  deepEqual(await site.titlesAfter(MINUTE), [
    "[warning] cluster a: a config patch was reverted automatically",
  ]);
  equal(lastDetails(site), `p: on host-m, ${summary}: ${errorLine}`);
});

Deno.test("machines that join together, refusals and drift are each reported once", async () => {
  await using site = new TestSite();
  await site.put(Link, "old", {});
  await site.add();
  for (const id of ["x", "y"]) {
    await site.pass(10_000);
    await site.put(Link, id, {});
  }
  deepEqual(await site.titlesAfter(5 * MINUTE), ["[info] 2 machines joined"]);
  await site.put(GitSourceStatus, "fleet", {
    drift: ["update Cluster a"],
    driftMs: site.clock.nowMs(),
  });
  await site.restart();
  deepEqual(await site.titlesAfter(6 * MINUTE), [
    "[warning] drift from a git source was corrected",
  ]);
  equal(lastDetails(site), "git source fleet: update Cluster a");
  const refusal = {
    code: "DuplicateUUID",
    severity: "actionRequired",
    reason: "in use",
    remoteAddress: "127.0.0.2",
  };
  await site.put(JoinRefusal, "z", refusal);
  deepEqual(await site.titlesAfter(5 * MINUTE), ["[warning] a machine is refused"]);
  equal(lastDetails(site), "z: DuplicateUUID: in use (from 127.0.0.2)");
});

Deno.test("a backup that fails stays one problem through its retries, and becomes overdue", async () => {
  await using site = await start();
  await site.put(Cluster, "a", {
    backupConfiguration: { enabled: true, interval: { seconds: 600n } },
  });
  const failed = { error: "no bucket", lastBackupTime: timestampFromMs(site.clock.nowMs()) };
  await site.put(EtcdBackupStatus, "a", { ...failed, status: Backup.Error });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: an etcd backup failed"]);
  await site.put(EtcdBackupStatus, "a", { ...failed, status: Backup.Running });
  deepEqual(await site.titlesAfter(20 * MINUTE), [
    "[warning] cluster a: an etcd backup is overdue",
  ]);
  await site.put(EtcdBackupStatus, "a", {
    status: Backup.Ok,
    lastBackupTime: timestampFromMs(site.clock.nowMs()),
  });
  deepEqual(await site.titlesAfter(3 * MINUTE), [
    "[resolved] cluster a: an etcd backup failed (and 1 more event)",
  ]);
});

Deno.test("an upgrade starts, fails, and finishes only after its manifests", async () => {
  await using site = await start();
  const talos = { lastUpgradeVersion: "1.11.0", phase: TalosPhase.Upgrading };
  await site.put(TalosUpgradeStatus, "a", talos);
  deepEqual(await site.titlesAfter(10_000), ["[info] cluster a: an upgrade started"]);
  equal(lastDetails(site), "a: Talos 1.11.0 to 1.12.0");
  await site.put(TalosUpgradeStatus, "a", {
    ...talos,
    phase: TalosPhase.Failed,
    error: "no image",
  });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[critical] cluster a: an upgrade failed"]);
  await site.put(TalosUpgradeStatus, "a", { lastUpgradeVersion: "1.12.0", phase: TalosPhase.Done });
  deepEqual(await site.titlesAfter(3 * MINUTE), [
    "[info] cluster a: an upgrade finished",
    "[resolved] cluster a: an upgrade failed",
  ]);
  await site.add("ops", { events: ["UpgradeFinished", "ActionRequired"] });
  await site.put(KubernetesUpgradeStatus, "a", {
    lastUpgradeVersion: "1.33.0",
    phase: KubernetesPhase.Upgrading,
  });
  await site.pass(MINUTE);
  const done = { lastUpgradeVersion: "1.34.0", phase: KubernetesPhase.Done };
  await site.put(KubernetesUpgradeStatus, "a", { ...done, status: "apply kube-proxy" }, {
    annotations: { [ANNOTATION_MANIFEST_STEP]: "pending" },
  });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: action is required"]);
  equal(lastDetails(site), "a: apply kube-proxy");
  await site.put(KubernetesUpgradeStatus, "a", done);
  deepEqual(await site.titlesAfter(MINUTE), ["[info] cluster a: an upgrade finished"]);
  equal(lastDetails(site), "a: the cluster runs Kubernetes 1.34.0");
});

Deno.test("an upgrade that is rolled back is not reported as finished", async () => {
  for (const isRollbackSeen of [true, false]) {
    await using site = await start();
    const versions = (talosVersion: string) =>
      site.put(Cluster, "a", { talosVersion, kubernetesVersion: "1.34.0" });
    const status = (phase: TalosPhase) =>
      site.put(TalosUpgradeStatus, "a", { lastUpgradeVersion: "1.11.0", phase });
    await status(TalosPhase.Upgrading);
    deepEqual(await site.titlesAfter(10_000), ["[info] cluster a: an upgrade started"]);
    await versions("1.11.0");
    if (isRollbackSeen) {
      await status(TalosPhase.Reverting);
      deepEqual(await site.titlesAfter(MINUTE), ["[info] cluster a: an upgrade started"]);
      equal(lastDetails(site), "a: rollback to Talos 1.11.0");
    }
    await status(TalosPhase.Done);
    deepEqual(await site.titlesAfter(MINUTE), [
      "[warning] cluster a: an upgrade did not reach its target",
    ]);
    equal(lastDetails(site), "a: it was rolled back, and the cluster runs Talos 1.11.0");
    deepEqual(await site.titlesAfter(10 * MINUTE), []);
  }
});

Deno.test("a staged upgrade is reported instead of its clusters, to their targets", async () => {
  await using site = await start({ selector: "env=prod" });
  await site.add("dev", { selector: "env=dev" });
  const staged = (phase: StagedPhase, state: ClusterState) =>
    site.put(StagedUpgrade, "spring", {
      phase,
      message: "the canary failed",
      settings: { talosVersion: "1.12.0" },
      clusters: [{ name: "a", state }, { name: "b", state: ClusterState.FAILED }],
    });
  await staged(StagedPhase.RUNNING, ClusterState.UPGRADING);
  await site.put(TalosUpgradeStatus, "a", {
    lastUpgradeVersion: "1.11.0",
    phase: TalosPhase.Upgrading,
  });
  deepEqual(await site.titlesAfter(MINUTE), ["[info] an upgrade started"]);
  await staged(StagedPhase.FAILED, ClusterState.FAILED);
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[critical] an upgrade failed"]);
  await site.put(TalosUpgradeStatus, "a", { lastUpgradeVersion: "1.12.0", phase: TalosPhase.Done });
  await staged(StagedPhase.COMPLETED, ClusterState.UPGRADED);
  deepEqual(await site.titlesAfter(MINUTE), ["[warning] an upgrade did not reach its target"]);
  equal(
    lastDetails(site),
    "staged upgrade spring: completed; upgraded clusters: 1 of 2; failed: b",
  );
});

Deno.test("each new version is reported once, and an expiring key again when time runs out", async () => {
  await using site = await start();
  for (const newestPatch of ["1.12.1", "1.12.2"]) {
    await site.put(ClusterReleaseStatus, "a", { talos: { version: "1.12.0", newestPatch } });
    deepEqual(await site.titlesAfter(MINUTE), ["[info] cluster a: a new version is available"]);
    equal(lastDetails(site), `a: Talos ${newestPatch} is available; the cluster has 1.12.0`);
  }
  const key = { kind: "service_account_key", cluster: "" } as const;
  site.expiries.push(
    { ...key, name: "ci", expiresMs: site.clock.nowMs() + DAY + 10 * MINUTE },
    { ...key, name: "fresh", expiresMs: site.clock.nowMs() + 20 * DAY },
  );
  for (const minutes of [5, 10]) {
    deepEqual(await site.titlesAfter(minutes * MINUTE), [
      "[warning] a certificate or key is expiring",
    ]);
    match(lastDetails(site), /^service account key ci: expires at 2023-11-15 \d\d:\d\d UTC$/);
  }
  site.expiries.length = 0;
  deepEqual(await site.titlesAfter(4 * MINUTE), ["[resolved] a certificate or key is expiring"]);
});

Deno.test("a lost quorum leads its notification, and the survivor gets no alert of its own", async () => {
  await using site = await start();
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_CONTROL_PLANE_ROLE]: "" };
  for (const id of ["m", "n", "o"]) {
    const connected = id === "m";
    const health = connected ? "etcd is not healthy" : "the machine is unreachable";
    const annotations = { [ANNOTATION_WAS_READY]: "", [ANNOTATION_ETCD_HEALTH]: health };
    await site.machine(id, { isControlPlane: true, connected, ready: false });
    await site.put(ClusterMachineStatus, id, { stage: Stage.RUNNING }, { labels, annotations });
  }
  await site.cluster("a", { ready: false, hasApi: false });
  deepEqual(await site.titlesAfter(20 * MINUTE), [
    "[critical] cluster a: etcd has lost its quorum (and 3 more events)",
  ]);
  match(lastDetails(site), /^a: etcd has lost its quorum: 2 of 3 control planes are down/);
});

Deno.test("the cause that explain leads with also leads a notification, and its critical alert", async () => {
  await using site = await start();
  await site.add("pager", { severity: "Critical" });
  await site.machine("m", { isControlPlane: true, ready: false });
  const [code, severity, reason] = ["ConfigDrift", "actionRequired", "it was changed outside"];
  const wait = { itemId: "m", itemType: Machine.type, code, severity, reason, state: "waiting" };
  await site.put(ControllerWait, "drift/m", wait, { labels: { [LABEL_ITEM_ID]: "m" } });
  await site.cluster("a", { ready: false, hasApi: false });
  const titles = (await site.titlesAfter(5 * MINUTE)).join("\n");
  match(titles, /\[critical\] cluster a: action is required: ConfigDrift \(and 2 more events\)/);
  const paged = site.received.find(({ target }) => target === "pager")?.message.alerts;
  deepEqual(paged?.map(({ event, subjects }) => [event, subjects[0]?.message]), [
    ["ClusterUnavailable", `host-m: ${reason}`],
  ]);
});

Deno.test("an outage without a known cause does not call all machines healthy", async () => {
  for (
    const [healthy, expected] of [[5, /cause is not known yet/], [4, /4 of 5 machines/]] as const
  ) {
    await using site = await start();
    await site.cluster("a", { ready: false, hasApi: false, machines: { healthy, total: 5 } });
    await site.pass(5 * MINUTE);
    match(lastDetails(site), expected);
  }
});
