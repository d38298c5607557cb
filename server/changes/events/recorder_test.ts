// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { createScan } from "../../../controllers/fleet/alerts/scan.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { removeResource } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as Staged,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  EtcdBackupStatusSpec_Status as Backup,
  TalosUpgradeStatusSpec_Phase as Talos,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { EtcdDefragmentationStatus } from "../../../resources/cluster/etcd_database.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER, LABEL_HARDWARE_UUID } from "../../../resources/labels.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { ControllerWait, LABEL_OPEN_WAIT } from "../../../resources/system/controller_wait.ts";
import { ChangePage } from "../../../resources/system/server.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { MINUTE, TestSite } from "../../services/notifications/testing.ts";
import { readOpenProblems } from "../../view/explain/open_problems.ts";
import { shareFleet } from "../../view/fleet/table.ts";
import { EventPages } from "../history/event_pages.ts";
import { EventRecorder } from "./recorder.ts";
import { textsOf } from "./testing.ts";

const ID = "00000000-0000-4000-8000-000000000001";
const HOST = `host-${ID}`;
const SECRET = "correct-horse-battery";

/** A cluster with one ready machine, and a recorder that can be restarted on its state. */
async function startRecording(cleanup: AsyncDisposableStack) {
  const site = cleanup.use(new TestSite());
  const { state, clock } = site;
  await site.cluster("a");
  await site.machine(ID);
  const open = () => new EventPages(state, clock, 1_000 * MINUTE);
  const start = () => {
    const stop = new AbortController();
    const fleet = shareFleet({ state, clock, signal: stop.signal });
    const problems = () => readOpenProblems({ state, fleet, clock });
    const recorder = new EventRecorder({
      ...{ state, clock, fleet, pages: open(), log: silentLogger },
      scan: createScan({ state, clock, fleet: () => fleet({}), problems, expiries: () => [] }),
      secretsOf: () => [SECRET],
      isResynced: () => site.isResynced,
    });
    return async () => {
      await recorder[Symbol.asyncDispose]();
      stop.abort();
    };
  };
  let [stop, taken] = [start(), 0];
  cleanup.defer(() => stop());
  return {
    site,
    events: () => open().batches().flatMap((batch) => batch.read(() => true)),
    async restart(meanwhile?: () => Promise<unknown>) {
      await stop();
      await meanwhile?.();
      stop = start();
    },
    /** Lets time pass, and returns the stored texts that no earlier call has returned. */
    async after(ms: number): Promise<string[]> {
      for (let left = ms; left > 0; left -= 1_000) await clock.pass(1_000);
      const texts = textsOf(open()).slice(taken);
      taken += texts.length;
      return texts.map((text) => text.replaceAll(HOST, "HOST"));
    },
  };
}

Deno.test("an outage starts and ends once, whenever the server restarts", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, restart, after } = await startRecording(cleanup);
  await site.machine(ID, { connected: false });
  deepStrictEqual(await after(5_000), []);
  await site.machine(ID);
  deepStrictEqual(await after(MINUTE), []);
  strictEqual(site.state.snapshot(ChangePage).length, 0);

  await site.machine(ID, { connected: false });
  deepStrictEqual(await after(MINUTE), ["HOST is not connected"]);
  const stored = site.state.snapshot(ChangePage);
  await restart();
  deepStrictEqual(await after(4 * MINUTE), []);
  deepStrictEqual(site.state.snapshot(ChangePage), stored);
  await site.machine(ID);
  match((await after(MINUTE)).join("|"), /^HOST is connected again after (5m|4m5\ds)[^|]*$/);
  await restart();
  deepStrictEqual(await after(4 * MINUTE), []);
});

Deno.test("a problem that a restart forgets is not resolved before it can be found again", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, restart, after } = await startRecording(cleanup);
  const wait = { itemType: Cluster.type, itemId: "a", code: "Unheard", severity: "actionRequired" };
  const [reason, labels] = [`${SECRET} is wrong`, { [LABEL_OPEN_WAIT]: "" }];
  const report = () => site.put(ControllerWait, "w", { ...wait, reason }, { labels });
  const forget = () => removeResource(site.state, ControllerWait, "w");
  await report();
  deepStrictEqual(await after(MINUTE), ["a: REDACTED is wrong"]);
  site.isResynced = false;
  await restart(() => Promise.all([forget(), site.setReconnecting(true)]));
  deepStrictEqual(await after(2 * MINUTE), []);
  await site.setReconnecting(false);
  deepStrictEqual(await after(3 * MINUTE), []);
  site.isResynced = true;
  deepStrictEqual(await after(1.5 * MINUTE), []);
  await report();
  deepStrictEqual(await after(MINUTE), []);
  await forget();
  match((await after(MINUTE)).join("|"), /^Resolved after 8m\w*: a: REDACTED is wrong$/);
});

Deno.test("an upgrade has its outcome, also if it ends after a restart", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, restart, after } = await startRecording(cleanup);
  await site.put(TalosUpgradeStatus, "a", { phase: Talos.Upgrading, lastUpgradeVersion: "1.11.0" });
  deepStrictEqual(await after(5_000), ["An upgrade started: Talos 1.11.0 to 1.12.0"]);
  await restart();
  await site.put(TalosUpgradeStatus, "a", { phase: Talos.Done, lastUpgradeVersion: "1.12.0" });
  deepStrictEqual(await after(5_000), ["An upgrade finished: the cluster runs Talos 1.12.0"]);
});

Deno.test("transitions are recorded however briefly they last, also just before a stop", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, restart, after } = await startRecording(cleanup);
  await after(1_000);
  const [time, labels] = [timestampFromMs(site.clock.nowMs()), { [LABEL_CLUSTER]: "a" }];
  const drain = { purpose: DisruptionPurpose.REBOOT, cordoned: true, isDrained: true };
  await site.put(MachineDisruption, ID, drain, { labels });
  await removeResource(site.state, MachineDisruption, ID);
  const failure = { summary: "kubelet keeps exiting", errorLine: `bad flag\n--key=${SECRET}` };
  const failed = { ids: ["flags"], texts: ["bad"] };
  await site.put(ConfigRollback, ID, { failure, failed, restored: {} }, { labels });
  await removeResource(site.state, ConfigRollback, ID);
  const events = [{ time, machine: ID, what: "reboot", reason: "not ready for 10m" }];
  await site.put(ClusterRepairStatus, "a", { events });
  await site.put(ClusterRepairStatus, "a", { events, reason: "another write" });
  await site.put(EtcdDefragmentationStatus, "a", { finished: time });
  await site.put(EtcdBackupStatus, "a", { status: Backup.Running });
  await site.put(EtcdBackupStatus, "a", { status: Backup.Ok, lastBackupTime: time });
  for (const phase of [Recovery.WIPING, Recovery.JOINING, Recovery.DONE]) {
    await site.put(EtcdRecoveryStatus, "a", { phase, started: time, snapshot: "S" });
  }
  await restart();
  deepStrictEqual(await after(0), [
    "Drained HOST for a reboot",
    "Uncordoned HOST",
    'Rolled back config patch "flags" on HOST: kubelet keeps exiting: bad flag --key=REDACTED',
    "Auto-repair reboots HOST: not ready for 10m",
    "Defragmented etcd",
    "Backed up etcd",
    "The restore of etcd from the backup S started",
    "Restored etcd from the backup S",
  ]);
  deepStrictEqual(await after(MINUTE), []);
});

Deno.test("whatever a target is notified of is an event by then, also on an idle server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, after, events } = await startRecording(cleanup);
  await site.add("ops", { delaySeconds: 30 });
  const { code, message } = LastingReason.NodePressure("DiskPressure");
  const problems = [{ code, message, isLasting: true }];
  const talos = { version: "1.12.0", newestPatch: "1.12.1" };
  const writes = [
    () => site.put(ClusterReleaseStatus, "a", { talos }),
    () => site.put(GitSourceStatus, "git", { driftMs: site.clock.nowMs(), drift: ["a"] }),
    () => site.put(MachineProblems, ID, { problems }, { labels: { [LABEL_CLUSTER]: "a" } }),
    () => site.machine(ID, { connected: false }),
  ];
  await after(10_000);
  for (const [at, write] of writes.entries()) {
    await write();
    await after(25_000);
    const recorded = events().map(({ event }) => event.reason);
    await site.pass(MINUTE);
    const notified = site.received.flatMap(({ message }) =>
      message.alerts.map(({ event }) => event)
    );
    strictEqual(new Set(notified).size, at + 1);
    deepStrictEqual(notified.filter((name) => !recorded.includes(name)), []);
  }
  const [{ event } = {}] = events().filter(({ event }) => event.reason === "ActionRequired");
  deepStrictEqual([event?.machine, event?.text], [ID, `${HOST}: the Node has DiskPressure`]);
});

Deno.test("a member's new hardware is in its timeline, however often that boots", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, after } = await startRecording(cleanup);
  await site.put(Link, ID, {});
  await after(5_000);
  const claimant = { uuid: "new", address: "10.0.0.9", isCopy: false };
  for (const publicKey of ["first", "second"]) {
    await site.put(Link, ID, { claimants: [{ ...claimant, publicKey }] });
  }
  await site.put(Link, ID, {}, { labels: { [LABEL_HARDWARE_UUID]: "new" } });
  deepStrictEqual(await after(5_000), [
    "Refused a machine at 10.0.0.9, which has the node token of HOST and the UUID new",
    "HOST was readmitted with the UUID new",
  ]);
});

Deno.test("a staged patch is in the timeline of each cluster that it reaches", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, after, events } = await startRecording(cleanup);
  const put = (phase: Phase, a: Staged, b: Staged, approvedMs = 0) =>
    site.put(StagedUpgrade, "s", {
      phase,
      settings: { change: { patch: "db" } },
      waves: [{}, { approvedMs, approvedBy: "ann" }],
      clusters: [
        { name: "a", state: a },
        { name: "b", state: b, wave: 1, message: "db was rolled back" },
        { name: "c", state: Staged.SKIPPED, wave: -1 },
        { name: "d", wave: 1 },
      ],
    });
  await put(Phase.RUNNING, Staged.UPGRADING, Staged.PENDING);
  await put(Phase.RUNNING, Staged.UPGRADED, Staged.PENDING);
  await put(Phase.RUNNING, Staged.UPGRADED, Staged.UPGRADING, 1);
  await put(Phase.FAILED, Staged.UPGRADED, Staged.FAILED, 1);
  deepStrictEqual((await after(MINUTE)).filter((text) => !text.startsWith("An upgrade")), [
    "Staged upgrade s started in a as its canary: patch db",
    "Staged upgrade s finished in a: patch db",
    "Wave 2 of staged upgrade s was approved by ann",
    "Staged upgrade s started in b in wave 2: patch db",
    "Staged upgrade s failed in b: db was rolled back",
  ]);
  deepStrictEqual(
    events().flatMap(({ event }) => event.cluster === "b" ? event.text : []),
    ["Staged upgrade s started in b in wave 2", "Staged upgrade s failed in b"],
  );
});
