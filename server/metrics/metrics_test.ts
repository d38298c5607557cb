// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { Gauge, Registry } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource, removeResource } from "../../lib/cosi/typed.ts";
import { StagedUpgradeSpec_Phase as StagedPhase } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  EtcdBackupStatusSpec_Status as BackupStatus,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { EtcdRoster } from "../../resources/cluster/control_plane.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../resources/labels.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
} from "../../resources/link/join_token.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { shareFleet } from "../view/fleet/table.ts";
import { clusterMetrics } from "./clusters.ts";
import { etcdMetrics } from "./etcd.ts";
import { createExpiryReader } from "./expiries.ts";
import { machineMetrics } from "./machines.ts";
import { scrapedGauge } from "./scraped_gauge.ts";
import { waitMetrics } from "../start/metrics.ts";
import { problemMetrics } from "./problems.ts";

async function withState(
  body: (state: StateCore, registry: Registry, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const [state, stop] = [await openState({ store: openMemoryStore() }), new AbortController()];
  try {
    await body(state, new Registry(), stop.signal);
  } finally {
    stop.abort();
    await state.close();
  }
}

/** Scrapes until all lines are there, because samples and rows are renewed in the background. */
async function untilScraped(registry: Registry, ...wanted: string[]): Promise<void> {
  for (const untilMs = Date.now() + 30_000;; await systemClock.sleep(1)) {
    const lines = (await registry.metrics()).split("\n");
    const missing = wanted.filter((line) => !lines.includes(`batuta_${line}`));
    if (missing.length === 0 || Date.now() > untilMs) return deepStrictEqual(missing, []);
  }
}

Deno.test("a scraped gauge prints its series as prom-client does", async () => {
  const [own, reference] = [new Registry(), new Registry()];
  const labels = { a: 'x"} 1\nb{c="\\', b: "é" };
  const declaration = { name: "g", help: "A gauge", labelNames: Object.keys(labels) };
  scrapedGauge(own, declaration, (add) => add(1.5, ...Object.values(labels)));
  scrapedGauge(own, { name: "h", help: "No labels" }, (add) => add(true));
  new Gauge({ ...declaration, registers: [reference] }).set(labels, 1.5);
  new Gauge({ name: "h", help: "No labels", registers: [reference] }).set(1);
  strictEqual((await own.metrics()).trimStart(), await reference.metrics());
});

Deno.test("the metrics of a cluster follow its statuses, and end with its deletion", () =>
  withState(async (state, registry) => {
    clusterMetrics(registry, state, { ...systemClock, nowMs: () => 9_000_000 });
    const backupConfiguration = { enabled: true, interval: { seconds: 3_600n } };
    const spec = { talosVersion: "1.13.0", kubernetesVersion: "1.34.1", backupConfiguration };
    await putResource(state, Cluster, { id: "a", spec });
    await untilScraped(registry, 'clusters{state="creating"} 1', 'clusters{state="ready"} 0');
    const machines = { requested: 7, total: 6, connected: 4, healthy: 1 };
    await putResource(state, ClusterStatus, {
      id: "a",
      spec: { phase: Phase.SCALING_UP, machines },
      annotations: { [ANNOTATION_WAS_READY]: "" },
    });
    const talos = { phase: TalosPhase.Failed, lastUpgradeVersion: "1.12.9" };
    await putResource(state, TalosUpgradeStatus, { id: "a", spec: talos });
    const time = timestampFromMs(1_000_000);
    await putResource(state, EtcdBackupStatus, {
      id: "a",
      spec: { status: BackupStatus.Error, lastBackupTime: time, lastBackupAttempt: time },
    });
    await putResource(state, StagedUpgrade, { id: "s", spec: { phase: StagedPhase.FAILED } });
    await untilScraped(
      registry,
      'staged_upgrades{phase="failed"} 1',
      'staged_upgrades{phase="running"} 0',
      'clusters{state="not_ready"} 1',
      'cluster_ready{cluster="a"} 0',
      'cluster_machines{cluster="a",state="healthy"} 1',
      'cluster_machines{cluster="a",state="unhealthy"} 3',
      'cluster_machines{cluster="a",state="disconnected"} 2',
      'cluster_machines{cluster="a",state="missing"} 1',
      'cluster_info{cluster="a",talos_version="1.12.9",kubernetes_version="1.34.1"} 1',
      'cluster_upgrade_state{cluster="a",component="talos",state="failed"} 1',
      'cluster_last_backup_timestamp_seconds{cluster="a"} 1000',
      'cluster_backup_failed{cluster="a"} 1',
      'cluster_backup_overdue{cluster="a"} 1',
    );
    doesNotMatch(await registry.metrics(), /cluster="a",state="creating"/);
    await removeResource(state, Cluster, "a");
    doesNotMatch(await registry.metrics(), /cluster="a"/);
  }));

Deno.test("batuta_machines follows the machines, and names none", () =>
  withState(async (state, registry, signal) => {
    const options = { state, clock: systemClock, signal };
    machineMetrics(registry, shareFleet(options), options, () => true);
    const put = (id: string, connected: boolean) =>
      putResource(state, MachineStatus, { id, spec: { connected } });
    await Promise.all([put("uuid-1", true), put("uuid-2", true)]);
    await untilScraped(registry, 'machines{state="free"} 2', 'machines{state="offline"} 0');
    await put("uuid-2", false);
    await untilScraped(registry, 'machines{state="free"} 1', 'machines{state="offline"} 1');
    doesNotMatch(await registry.metrics(), /uuid/);
  }));

Deno.test("a count of problems is not 0 before the controllers have checked every resource", () =>
  withState(async (state, registry, signal) => {
    const options = { state, clock: systemClock, signal };
    let isResynced = false;
    machineMetrics(registry, shareFleet(options), options, () => isResynced);
    waitMetrics(registry, { list: () => [] }, () => isResynced);
    doesNotMatch(await registry.metrics(), /"action_?required"/i);
    isResynced = true;
    match(await registry.metrics(), /"action_required"} 0[^]*"actionRequired"} 0/);
  }));

Deno.test("batuta_problems counts the machines of each cluster and code", () =>
  withState(async (state, registry, signal) => {
    const options = { state, clock: systemClock, signal };
    problemMetrics(registry, { ...options, fleet: shareFleet(options) });
    for (const [id, cluster] of [["1", "a"], ["2", "a"], ["unused", ""]] as const) {
      await putResource(state, MachineStatus, { id, spec: { cluster } });
    }
    await untilScraped(
      registry,
      'problems{cluster="a",code="MachineDisconnected",severity="blocked"} 2',
    );
    doesNotMatch(await registry.metrics(), /cluster=""/);
  }));

Deno.test("a scrape does not wait for etcd, and samples it at most once a minute", () =>
  withState(async (state, registry, signal) => {
    let [nowMs, calls] = [0, 0];
    const answering = Promise.withResolvers<void>();
    const etcdStatus = async ({ machineId }: { machineId: string }) => {
      calls++;
      await answering.promise;
      if (machineId === "down") throw new Error("unreachable");
      const errors = machineId === "full" ? ["NOSPACE"] : [];
      const databaseBytes = nowMs + (machineId === "full" ? 9 : 5);
      return { memberId: 1n, leader: 1n, isLearner: false, errors, databaseBytes };
    };
    const clock = { ...systemClock, nowMs: () => nowMs };
    etcdMetrics(registry, { state, talos: { etcdStatus }, clock, signal });
    const ids = ["good", "full", "down", "offline"];
    for (const id of ids) {
      await putResource(state, Machine, { id, spec: { connected: id !== "offline" } });
    }
    const spec = { members: ids.map((machine) => ({ machine })) };
    await putResource(state, EtcdRoster, { id: "set", spec, labels: { [LABEL_CLUSTER]: "a" } });
    match(await registry.metrics(), /^batuta_cluster_etcd_members\{cluster="a"\} 4$/m);
    doesNotMatch(await registry.metrics(), /healthy\{/);
    answering.resolve();
    await untilScraped(
      registry,
      'cluster_etcd_members_healthy{cluster="a"} 1',
      'cluster_etcd_database_size_bytes{cluster="a"} 9',
    );
    await registry.metrics();
    strictEqual(calls, 3);
    nowMs = 60_000;
    await untilScraped(registry, 'cluster_etcd_database_size_bytes{cluster="a"} 60009');
  }));

Deno.test("expiries have an account's last key and no token, and skip damaged data", () =>
  withState(async (state) => {
    const keys = { "ci@serviceaccount.omni.sidero.dev": [7_000, 5_000], "a@example.org": [1_000] };
    for (const [email, ends] of Object.entries(keys)) {
      for (const [index, ms] of ends.entries()) {
        const spec = { identity: { email }, expiration: timestampFromMs(ms) };
        await putResource(state, PublicKey, { id: `${email}-${index}`, spec });
      }
    }
    const expirationTime = timestampFromMs(9_000);
    await putResource(state, JoinToken, { id: "secret", spec: { expirationTime } });
    await putResource(state, JoinToken, { id: "other", spec: { expirationTime } });
    const spec = { tokenId: "secret" };
    await putResource(state, DefaultJoinToken, { id: DEFAULT_JOIN_TOKEN_ID, spec });
    await putResource(state, ClusterSecret, { id: "damaged", spec: {} });
    const missing = { kind: "api_ca", name: "built-in", path: "/nonexistent/ca.pem" } as const;
    deepStrictEqual(createExpiryReader(state, () => [missing])(), [
      { kind: "service_account_key", name: "ci", cluster: "", expiresMs: 7_000 },
      { kind: "join_token", name: "default", cluster: "", expiresMs: 9_000 },
    ]);
  }));
