// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import {
  SERVER_BACKUP_ID,
  ServerBackupRequest,
  ServerBackupStatus,
} from "../../../resources/backup/server_backup.ts";
import { planServerBackup, serverBackupStatusController } from "./server_backup_status.ts";
import type { Archive } from "../../../adapters/backups/archive.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { EtcdBackupEncryption } from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/backup_store.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { KMSRootKey } from "../../../resources/encryption/kms.ts";

const NOW_MS = 1_800_000_000_000;
const MINUTE_MS = 60_000;

const ago = (minutes: number) => timestampFromMs(NOW_MS - minutes * MINUTE_MS);

function plan(
  spec: SpecInit<typeof ServerBackupStatus>,
  more: Partial<Parameters<typeof planServerBackup>[0]> = {},
) {
  const result = planServerBackup({
    bucket: undefined,
    current: fakeResource(ServerBackupStatus, "server", { location: "here", ...spec }),
    asked: undefined,
    bucketWrittenMs: 0,
    keysWrittenMs: 0,
    nowMs: NOW_MS,
    location: "here",
    intervalMs: 60 * MINUTE_MS,
    ...more,
  });
  ok(result.kind === "write");
  return result;
}

Deno.test("planServerBackup() starts a backup on schedule, after new keys and after a failure", () => {
  const newKey = { keysWrittenMs: NOW_MS - MINUTE_MS };
  const failed = { error: "full", lastBackupTime: ago(20) };
  const cases = [
    ["the first", {}, {}, true],
    ["not yet due", { lastBackupTime: ago(45) }, {}, false],
    ["due", { lastBackupTime: ago(60) }, {}, true],
    ["a new key", { lastBackupTime: ago(6) }, newKey, true],
    ["a new key soon after a backup", { lastBackupTime: ago(2) }, newKey, false],
    ["a key of this moment", { lastBackupTime: ago(6) }, { keysWrittenMs: NOW_MS }, false],
    ["just failed", { ...failed, lastBackupAttempt: ago(1) }, newKey, false],
    [
      "a corrected bucket",
      { ...failed, lastBackupAttempt: ago(1) },
      { bucketWrittenMs: NOW_MS },
      true,
    ],
    ["a bucket of a wrong clock", { ...failed, lastBackupAttempt: ago(1) }, {
      bucketWrittenMs: NOW_MS + 1,
    }, false],
    ["failed earlier", { ...failed, lastBackupAttempt: ago(5) }, {}, true],
  ] as const;
  for (const [name, spec, more, isStarted] of cases) {
    const result = plan(spec, more);
    strictEqual(result.spec.isRunning, isStarted, name);
    ok(isStarted || (result.retryAfterMs ?? 0) > 0, name);
  }
  strictEqual(plan({ ...failed, lastBackupAttempt: ago(1) }).waiting?.code, "ServerBackupFailed");
});

Deno.test("planServerBackup() forgets the backups of another location or of a wrong clock", () => {
  for (const spec of [{ location: "old", lastBackupTime: ago(1) }, { lastBackupTime: ago(-600) }]) {
    const result = plan(spec);
    deepStrictEqual([result.action, result.spec.lastBackupTime], ["list", undefined]);
  }
});

Deno.test("planServerBackup() without a schedule uses the location only once for each request", () => {
  const off = { intervalMs: undefined };
  strictEqual(plan({}, { ...off, current: undefined }).action, undefined);
  const asked = fakeResource(ServerBackupRequest, "server", { request: "a" });
  strictEqual(plan({}, { ...off, asked }).spec.isRunning, true);
  const done = plan({ request: "a", error: "full" }, { ...off, asked });
  deepStrictEqual([done.spec.isRunning, done.action, done.retryAfterMs], [
    false,
    undefined,
    undefined,
  ]);
});

Deno.test("each kind of new key starts a server backup before the next scheduled one", async () => {
  for (const type of [ClusterSecret, EtcdBackupEncryption, KMSRootKey]) {
    const createdMs = Date.now() - MINUTE_MS;
    const list: Archive["list"] = () =>
      Promise.resolve([{ name: "last", createdMs, sizeBytes: 1 }]);
    await using harness = startHarness(serverBackupStatusController({
      clock: { ...systemClock, nowMs: () => createdMs + 10 * MINUTE_MS },
      retention: { last: 1, daily: 0, weekly: 0, monthly: 0 },
      serverBackup: {
        intervalMs: 1e12,
        folder: "server",
        findArchive: () => ({ place: "here", list }) as Archive,
        save: () => Promise.reject(new Error("started")),
        isOnStateDisk: () => Promise.resolve(false),
      },
    }));
    await harness.create(EtcdBackupStoreStatus, "store", {});
    await harness.eventually(
      ServerBackupStatus,
      SERVER_BACKUP_ID,
      ({ spec }) => strictEqual(spec.lastBackup, "last"),
    );
    await harness.settled();
    strictEqual((await harness.find(ServerBackupStatus, SERVER_BACKUP_ID))?.spec.error, "");
    await harness.create(type, "prod", {});
    await harness.eventually(
      ServerBackupStatus,
      SERVER_BACKUP_ID,
      ({ spec }) => strictEqual(spec.error, "started"),
    );
  }
});
