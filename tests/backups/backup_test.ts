// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { REFUSED_JOIN } from "../../lab/etcd/member.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../proto/gen/batuta/recovery_pb.ts";
import { EtcdBackup, EtcdBackupOverallStatus } from "../../resources/backup/etcd_backups.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { createResource, listResources, TALOS_VERSION } from "../support/server_process.ts";
import { checkDashboard, HAS_PROMETHEUS } from "../support/prometheus.ts";
import type { Bucket } from "../../adapters/backups/s3_client.ts";
import { type BackupSite, hasMinio, startBackupSite, startMinio } from "../support/backup_site.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { unprotect } from "../support/unprotect.ts";

const KEEP = { last: 2, daily: 0, weekly: 0, monthly: 0 };

async function names({ server }: BackupSite): Promise<string[]> {
  return (await listResources(server.state, EtcdBackup)).map(({ spec }) => spec.snapshot).sort();
}

/** Cordons or uncordons the worker's Node, as a marker for the contents of etcd. */
function mark({ cluster, worker }: BackupSite, unschedulable: boolean): void {
  ok(cluster.nodes.edit(worker.view().hostname, { unschedulable }));
}

async function untilMarked(site: BackupSite, members: number): Promise<void> {
  const { cluster: { etcd, nodes }, worker } = site;
  await site.until(
    "etcd has its members and the worker reports",
    () =>
      etcd.members().filter(({ id, isLearner }) => etcd.isRunning(id) && !isLearner).length ===
        members &&
      nodes.find(worker.view().hostname)?.silentSinceMs === undefined,
  );
  strictEqual(nodes.find(worker.view().hostname)?.unschedulable, true);
}

async function namesBucket(site: BackupSite, bucket: Bucket): Promise<void> {
  const { state } = site.server;
  const put = (changes: Partial<Bucket>) =>
    putResource(state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec: { ...bucket, ...changes } });
  const untilStore = (error: RegExp) =>
    site.until(
      `the store says ${error}`,
      async () =>
        error.test(
          (await listResources(state, EtcdBackupOverallStatus))[0]?.spec.configurationError ??
            "none",
        ),
    );
  match(await site.run(1, "backup create"), /no backup location/);
  await rejects(
    put({ accessKeyId: "", bucket: "s3://etcd" }),
    /spec.bucket must.*accessKeyId is required/,
  );
  await rejects(put({ secretAccessKey: "mistyped" }), /check the secret access key/);
  await rejects(put({ bucket: "other" }), /create the bucket/);
  deepStrictEqual(await listResources(state, EtcdBackupS3Config), []);
  await put({ endpoint: `${bucket.endpoint}/`, secretAccessKey: `${bucket.secretAccessKey}\r\n` });
  await untilStore(/^$/);
}

async function followsSchedule(site: BackupSite): Promise<void> {
  const schedule = (seconds: bigint, enabled = true) =>
    putResource(site.server.state, Cluster, {
      id: CLUSTER,
      spec: {
        talosVersion: TALOS_VERSION,
        kubernetesVersion: "1.34.1",
        backupConfiguration: { enabled, interval: { seconds } },
      },
    });
  await rejects(schedule(90_000n), /interval must be from 1s/);
  await schedule(1n);
  const seen = new Set<string>();
  await site.until("three backups were made and two are left", async () => {
    const present = await names(site);
    for (const name of present) seen.add(name);
    return seen.size >= 3 && present.length === 2;
  });
  site.cluster.content.cutSnapshots = Infinity;
  await site.until("backups that fail show in the metric", async () => {
    const reply = await fetch(`http://127.0.0.1:${site.server.apiPort}/metrics`);
    return (await reply.text()).includes("batuta_etcd_backups_overdue 1");
  });
  site.cluster.content.cutSnapshots = 0;
  await schedule(0n, false);
}

/** A dashboard needs a cluster with a backup, which this site has. */
function fillsDashboard({ server }: BackupSite): Promise<void> {
  const cluster = `{cluster="${CLUSTER}"}`;
  return checkDashboard("batuta", [`127.0.0.1:${server.apiPort}`], [
    "batuta_leader == 1",
    'batuta_machines{state="running"} == 4',
    `batuta_cluster_ready${cluster} == 1`,
    `batuta_cluster_etcd_members_healthy${cluster} == 3`,
    `count(batuta_expiry_timestamp_seconds${cluster} - time() > 9 * 365 * 86400) == 4`,
  ]);
}

async function backsUpByHand(site: BackupSite): Promise<void> {
  const { content, etcd } = site.cluster;
  mark(site, true);
  content.sizeBytes = 11 << 20;
  match(
    await site.run(0, "backup create"),
    /created and verified: F{8}\w{8}\.snapshot .* 11\.5 MB/,
  );
  const before = await names(site);
  content.cutSnapshots = 2;
  match(await site.run(1, "backup create"), /is truncated/);
  deepStrictEqual(await names(site), before);
  content.sizeBytes = 0;
  const leader = etcd.members().find(({ id }) => etcd.status(id).leader === id);
  strictEqual(
    site.controlPlanes.find(({ uuid }) => uuid === leader?.machineId)?.calls.has("EtcdSnapshot"),
    false,
  );
}

async function restoresInPlace(site: BackupSite): Promise<void> {
  const { state } = site.server;
  mark(site, false);
  match(await site.run(1, "restore", "latest"), /\(verified\)[^]*Nothing was changed/);
  ok(site.controlPlanes.every(({ calls }) => !calls.has("Reset")));
  const [snapshot = ""] = await names(site);
  await putResource(state, EtcdRecovery, { id: CLUSTER, spec: { request: "real", snapshot } });
  await site.until(
    "the wiping begins",
    () => site.controlPlanes.some(({ calls }) => calls.has("Reset")),
  );
  await site.kill();
  await site.until(
    "it is done",
    async () => (await findResource(state, EtcdRecoveryStatus, CLUSTER))?.spec.phase === Phase.DONE,
  );
  await untilMarked(site, 3);
  const count = (name: string) => site.controlPlanes.filter(({ calls }) => calls.has(name)).length;
  deepStrictEqual([count("EtcdLeaveCluster"), count("Reset"), count(REFUSED_JOIN)], [1, 3, 0]);
}

async function restoresByNewSet(site: BackupSite): Promise<void> {
  const { state } = site.server;
  const set = `${CLUSTER}-control-planes`;
  const snapshot = (await findResource(state, EtcdRecoveryStatus, CLUSTER))?.spec.snapshot ?? "";
  const clusterUuid = (await findResource(state, ClusterUUID, CLUSTER))?.spec.uuid ?? "";
  mark(site, false);
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(MachineSet, set));
  await site.until(
    "the control plane is gone",
    async () => !await findResource(state, MachineSet, set),
  );
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const create = (changes: object) =>
    createResource(
      state,
      MachineSet,
      set,
      { bootstrapSpec: { clusterUuid, snapshot, ...changes } },
      labels,
    );
  await rejects(create({ clusterUuid: crypto.randomUUID() }), /clusterUuid must be/);
  await rejects(create({ snapshot: "yesterday" }), /snapshot must be a snapshot listed by/);
  await create({});
  for (const { uuid } of site.controlPlanes) {
    await createResource(state, MachineSetNode, uuid, {}, { ...labels, [LABEL_MACHINE_SET]: set });
  }
  await untilMarked(site, 3);
  await site.until("the cluster is ready", () => isReady(state));
}

async function recovers(site: BackupSite): Promise<void> {
  const dead = site.controlPlanes.slice(1);
  match(await site.run(1, "recover", "--dry-run"), /has its quorum and needs no recovery/);
  await Promise.all(dead.map((machine) => machine.powerOff()));
  const without = `${dead.map(({ uuid }) => uuid.toUpperCase()).join(", ")},`;
  match(
    await site.run(0, "recover", "--without", without, "--confirm", CLUSTER),
    /has no quorum[^]*was restored from/,
  );
  await untilMarked(site, 1);
  for (const machine of dead) machine.powerOn();
  await untilMarked(site, 3);
  await site.until("the cluster is ready", () => isReady(site.server.state));
}

Deno.test(
  "etcd is backed up to S3 and restored (needs minio)",
  { ignore: !hasMinio() },
  async (t) => {
    await using minio = await startMinio();
    await using site = await startBackupSite(3, { minimumInterval: "1s", keep: KEEP });
    const steps = {
      "invalid bucket settings are rejected with a reason": () => namesBucket(site, minio.bucket),
      "backups follow the schedule, and old ones are deleted": followsSchedule,
      "every query of the dashboard returns data (needs prometheus)": fillsDashboard,
      "a manual backup uses a follower, and a truncated one deletes no backup": backsUpByHand,
      "a restore continues after the server was killed": restoresInPlace,
      ...WITH_FULL_TIER && {
        "a new control plane starts from a backup": restoresByNewSet,
        "one member of three is enough, and the others join when they return": recovers,
      },
    };
    for (const [name, step] of Object.entries(steps)) {
      const ignore = step === fillsDashboard && !HAS_PROMETHEUS;
      if (!await t.step({ name, ignore, fn: () => step(site) }) && !ignore) return;
    }
    const { state, logLines } = site.server;
    await unprotect(state, CLUSTER);
    await state.teardown(refOf(Cluster, CLUSTER));
    await site.until(
      "the cluster is gone",
      async () => !await findResource(state, Cluster, CLUSTER),
    );
    deepStrictEqual(await listResources(state, EtcdRecovery), []);
    ok(!logLines.join().includes(minio.bucket.secretAccessKey));
  },
);
