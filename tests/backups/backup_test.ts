// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupOverallStatus } from "../../resources/backup/etcd_backups.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { EtcdRecovery } from "../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { listResources, TALOS_VERSION } from "../support/server_process.ts";
import { checkDashboard, HAS_PROMETHEUS } from "../support/prometheus.ts";
import type { Bucket } from "../../adapters/backups/s3_client.ts";
import { type BackupSite, hasMinio, startBackupSite, startMinio } from "../support/backup_site.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { unprotect } from "../support/unprotect.ts";
import { mark, names, recovers, restoresByNewSet, restoresInPlace } from "./restore_steps.ts";

const KEEP = { last: 2, daily: 0, weekly: 0, monthly: 0 };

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
