// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { Archive } from "../../../adapters/backups/archive.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { EtcdBackupStatusSpec_Status as Status } from "../../../proto/gen/omni/specs_pb.ts";
import {
  EtcdBackupEncryption,
  EtcdBackupStatus,
  EtcdManualBackup,
} from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { etcdBackupStatusController, inOrderOfSources } from "./etcd_backup_status.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { EtcdObservation } from "../../../talos/etcd_disk.ts";
import { NO_BACKUPS } from "./testing.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../../resources/backup/backup_store.ts";

const EMPTY: Partial<Archive> = { place: "here", list: () => Promise.resolve([]) };

function controllerAfter(minutes: number, etcdDisk = NO_BACKUPS.etcdDisk) {
  return etcdBackupStatusController({
    etcdDisk,
    clock: { ...systemClock, nowMs: () => systemClock.nowMs() + minutes * 60_000 },
    findArchive: () => EMPTY as Archive,
    retention: { last: 0, daily: 0, weekly: 0, monthly: 0 },
  });
}

/** Creates a cluster that was just bootstrapped, and whose etcd does not run. */
async function bootstrap(harness: Harness): Promise<void> {
  await harness.create(ClusterUUID, "c", { uuid: "u" });
  await harness.create(ClusterSecret, "c", {});
  await harness.create(EtcdBackupEncryption, "c", {});
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.create(Cluster, "c", {
    backupConfiguration: { enabled: true, interval: { seconds: 3600n } },
  });
}

function untilFailed(harness: Harness): Promise<unknown> {
  return harness.eventually(EtcdBackupStatus, "c", ({ spec }) => {
    strictEqual(spec.status, Status.Error);
    match(spec.error, /no member has a quorum/);
  });
}

Deno.test("the first scheduled backup waits ten minutes for etcd to start, and then fails", async () => {
  const controller = controllerAfter(0);
  await using harness = startHarness(controller);
  await bootstrap(harness);
  const { spec } = await harness.eventually(
    EtcdBackupStatus,
    "c",
    ({ spec }) => ok(spec.lastBackupAttempt && spec.status !== Status.Running),
  );
  deepStrictEqual([spec.status, spec.error], [Status.Unknown, ""]);
  await harness.eventuallyWaits(controller.name, "c");
  await harness.restart(controllerAfter(11));
  await untilFailed(harness);
});

Deno.test("a requested backup fails at once while etcd starts", async () => {
  await using harness = startHarness(controllerAfter(0));
  await bootstrap(harness);
  await harness.create(EtcdManualBackup, "c", {});
  await untilFailed(harness);
});

Deno.test("a failed backup is repeated at once when the bucket's settings are written", async () => {
  await using harness = startHarness(controllerAfter(0));
  await bootstrap(harness);
  await harness.create(EtcdManualBackup, "c", {});
  await untilFailed(harness);
  await harness.settled();
  const attemptMs = instantMs((await harness.find(EtcdBackupStatus, "c"))?.spec.lastBackupAttempt);
  while (systemClock.nowMs() <= attemptMs) await harness.settled();
  await harness.create(EtcdBackupS3Config, S3_CONFIG_ID, { bucket: "b" });
  await harness.eventually(
    EtcdBackupStatus,
    "c",
    ({ spec }) => ok(instantMs(spec.lastBackupAttempt) > attemptMs),
  );
});

Deno.test("the last backup is that of the folder until a bucket has one, even if the bucket fails", async () => {
  const backups = [{ name: "local", createdMs: systemClock.nowMs() - 60_000, sizeBytes: 1 }];
  const listRestorable = () => Promise.resolve({ backups, error: "" });
  for (const list of [() => Promise.resolve([]), () => Promise.reject(new Error("refused"))]) {
    await using harness = startHarness(etcdBackupStatusController({
      ...NO_BACKUPS,
      clock: systemClock,
      findArchive: () => ({ ...EMPTY, kind: "s3", list, listRestorable }) as Archive,
      retention: { last: 0, daily: 0, weekly: 0, monthly: 0 },
    }));
    await bootstrap(harness);
    const { spec } = await harness.eventually(
      EtcdBackupStatus,
      "c",
      ({ spec }) => ok(spec.lastBackupAttempt, "the bucket is tried at once"),
    );
    strictEqual(instantMs(spec.lastBackupTime), backups[0]?.createdMs);
  }
});

Deno.test("a backup prefers followers, and takes a corrupt member only if there is no other", () => {
  const rest = { leader: 1n, raftIndex: 1n, isLearner: false, version: "", members: [] };
  const orderOf = (...corrupt: boolean[]) =>
    inOrderOfSources(
      corrupt.map((mayBeCorrupt, at) => ({
        member: { ...rest, id: BigInt(at + 1), mayBeCorrupt },
      })),
    ).map(({ member }) => member.id);
  deepStrictEqual([orderOf(false, true, false), orderOf(true)], [[3n, 1n], [1n]]);
});

Deno.test("no backup is taken from a control plane of which a copy runs", async () => {
  const voter = { state: "data", member: { id: 1n, leader: 1n } } as EtcdObservation;
  const etcdDisk = { ...NO_BACKUPS.etcdDisk, inspect: () => Promise.resolve(voter) };
  await using harness = startHarness(controllerAfter(0, etcdDisk));
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
  await harness.create(ClusterMachine, "a", {}, { labels });
  await harness.create(Machine, "a", { connected: true });
  await harness.create(Link, "a", { claimants: [{ uuid: "a", address: "::1", isCopy: true }] });
  await bootstrap(harness);
  await harness.create(EtcdManualBackup, "c", {});
  await harness.eventually(
    EtcdBackupStatus,
    "c",
    ({ spec }) => match(spec.error, /^Cannot back up etcd: a second machine, at ::1, runs a copy/),
  );
});

/** A server that started `minutes` ago. The cluster's last backup is a day old. */
function overdueController(minutes: number) {
  const startMs = Date.now() - minutes * 60_000;
  const last = { name: "last", createdMs: Date.now() - 86_400_000, sizeBytes: 1 };
  return etcdBackupStatusController({
    etcdDisk: NO_BACKUPS.etcdDisk,
    clock: { ...systemClock, listening: () => ({ startMs, stalls: [], offsetMs: 0 }) },
    findArchive: () => ({ ...EMPTY, list: () => Promise.resolve([last]) }) as Archive,
    retention: { last: 0, daily: 0, weekly: 0, monthly: 0 },
  });
}

Deno.test("an overdue backup waits for the machines to reconnect to a server that has just started", async () => {
  for (const [minutes, status] of [[0, Status.Unknown], [6, Status.Error]] as const) {
    await using harness = startHarness(overdueController(minutes));
    const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
    await harness.create(ClusterMachine, "a", {}, { labels });
    await bootstrap(harness);
    const { spec } = await harness.eventually(
      EtcdBackupStatus,
      "c",
      ({ spec }) => ok(spec.isScheduled && spec.status !== Status.Running),
    );
    deepStrictEqual([spec.status, spec.error !== ""], [status, status === Status.Error]);
  }
});
