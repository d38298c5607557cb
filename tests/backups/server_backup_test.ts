// SPDX-License-Identifier: AGPL-3.0-or-later

// The server's own backups with a server in this process: schedule, retention and failing stores.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { createRecoveryKey } from "../../cli/backup.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { serverBackupFindings } from "../../controllers/fleet/alerts/server.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { ServerBackupRequest, ServerBackupStatus } from "../../resources/backup/server_backup.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ensureOwnCertificate } from "../../server/api/own_certificate.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import {
  findServerBackups,
  openServerBackup,
  parseKeyFile,
} from "../../server/restore/backup_source.ts";
import { startServer } from "../../server/serve.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";

const STATE_KEY = new Uint8Array(32).fill(7).toBase64();
const SPEC = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };

async function start(cleanup: AsyncDisposableStack, home: string, settings: object) {
  await Deno.writeTextFile(`${home}/key`, STATE_KEY);
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    kubernetesReleases: { discover: false },
    api: { bindAddress: "127.0.0.1:0" },
    siderolink: { bindAddress: "127.0.0.1:0" },
    wireguard: { enabled: false, advertisedEndpoint: "batuta.example.org:50180" },
    state: { sqlite: { path: `${home}/state.sqlite` }, key: { file: `${home}/key` } },
    machineStore: { path: `${home}/machines.sqlite` },
    imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
    talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
    serviceAccountKeyType: "ecdsa-p256",
    ...settings,
  }));
  const server = await startServer(config, { log: silentLogger });
  cleanup.defer(() => server.close());
  const { state } = server;
  const status = () => listResources(state, ServerBackupStatus)[0]?.spec;
  const backUp = async () => {
    const request = crypto.randomUUID();
    await putResource(state, ServerBackupRequest, { id: "server", spec: { request } });
    const isDone = () => status()?.request === request && !status()?.isRunning;
    await within(DEADLINE_MS, "the backup ends", isDone);
    const done = status();
    ok(done);
    return done;
  };
  return { ...server, status, backUp };
}

async function open(source: string, key: string) {
  const { signal } = new AbortController();
  const found = await findServerBackups(source, () => {
    throw new Error("no bucket is used");
  }, signal);
  return await openServerBackup(found, [parseKeyFile(key, "key")], signal);
}

Deno.test("with the schedules off, nothing is backed up until someone asks", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const folder = `${home}/backups`;
  const { state, status, backUp } = await start(cleanup, home, {
    etcdBackup: { folder, defaultInterval: "0s" },
    serverBackup: { interval: "0s" },
  });
  await putResource(state, Cluster, { id: "one", spec: SPEC });
  await within(DEADLINE_MS, "it has secrets", () => !!peekResource(state, ClusterSecret, "one"));
  await within(DEADLINE_MS, "it has a status", () => status() !== undefined);
  ok(!existsSync(`${folder}/server`));
  strictEqual(peekResource(state, EtcdBackupStatus, "one"), undefined);

  const { location, lastBackup, isOnStateDisk, error } = await backUp();
  deepStrictEqual([error, isOnStateDisk], ["", true]);
  const file = `${location}/${lastBackup}`;
  await Deno.copyFile(file, `${home}/copy`);
  for (const source of [folder, `${folder}/`, `${folder}/server`, location, file, `${home}/copy`]) {
    const { resources, head } = await open(source, `${STATE_KEY}\r\n`);
    const types = resources.map(({ metadata }) => metadata.type);
    ok(types.includes(ClusterSecret.type) && !types.includes(ServerBackupStatus.type), source);
    match(head.configuration, /machineApiAdvertisedUrl/);
  }
  ok(!(await Deno.readTextFile(file)).includes("machineApiAdvertisedUrl"));
  await rejects(open(folder, new Uint8Array(32).toBase64()), /neither the state key nor/);
  await rejects(open(folder, `age1${"q".repeat(58)}`), /only the public half/);
});

Deno.test("retention keeps the last good backup, and the backups of another server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const [home, other] = [await makeHome(cleanup), await makeHome(cleanup)];
  const { publicKey, text: key } = await createRecoveryKey();
  const [folder, certificates] = [`${home}/backups`, `${home}/tls/ca.pem`];
  const etcdBackup = { folder, keep: { last: 0, daily: 0, weekly: 0, monthly: 0 } };
  const serverBackup = { interval: "1h", recoveryKeys: [publicKey] };
  const neighbour = await start(cleanup, other, { etcdBackup, serverBackup });
  await within(DEADLINE_MS, "a first backup", () => !!neighbour.status()?.lastBackup);
  const settings = {
    etcdBackup,
    serverBackup,
    api: { bindAddress: "127.0.0.1:0", tls: { certificateAuthority: certificates } },
  };
  await ensureOwnCertificate(`${home}/tls`, ["localhost"], Date.now());
  const { state, registry, backUp } = await start(cleanup, home, settings);
  const namesIn = (path = "") => [...Deno.readDirSync(path)].map(({ name }) => name);
  await backUp();
  const good = await backUp();
  const before = namesIn(good.location);
  deepStrictEqual([before, namesIn(neighbour.status()?.location).length], [[good.lastBackup], 1]);
  await rejects(open(folder, key), /backups of several servers; name one of/);

  await Deno.writeFile(certificates, new Uint8Array(5 << 20));
  const failed = await backUp();
  match(failed.error, /file of api.tls.certificateAuthority: it exceeds 4 MiB/);
  deepStrictEqual([failed.lastBackup, namesIn(good.location)], [good.lastBackup, before]);
  const metrics = await registry.metrics();
  match(metrics, /^batuta_server_backup_failed 1$/m);
  match(metrics, /^batuta_server_backup_overdue 0$/m);
  match(metrics, new RegExp(`_last_backup_timestamp_seconds ${good.lastBackupTime?.seconds}`));
  const events = (hours: number) =>
    serverBackupFindings({
      state,
      rows: new Map(),
      problems: [],
      nowMs: Date.now() + hours * 3_600_000,
    })
      .map(({ event }) => event);
  deepStrictEqual(events(0), ["ServerBackupFailed"]);
  deepStrictEqual(events(3), ["ServerBackupFailed", "ServerBackupOverdue"]);

  await Deno.writeTextFile(certificates, "small");
  const last = await backUp();
  deepStrictEqual(events(0), []);
  const { head } = await open(last.location, key);
  deepStrictEqual(head.files.map(({ name }) => name), ["api.tls.certificateAuthority"]);
  const file = `${last.location}/${last.lastBackup}`;
  await Deno.copyFile(file, `${last.location}/${good.lastBackup}`);
  await Deno.truncate(file, Number(last.size) - 1);
  const message = new RegExp(`the backup before it is \\S+/${good.lastBackup}`);
  await rejects(open(last.location, key), { code: "dataLoss", message });
});

Deno.test("a bucket that never answers delays no cluster", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  // Connections wait in the backlog.
  const { port } = cleanup.use(Deno.listen({ hostname: "127.0.0.1", port: 0 })).addr;
  // A schedule would wait for the bucket's list before the request starts.
  const settings = { etcdBackup: { folder: `${home}/backups` }, serverBackup: { interval: "0s" } };
  const { state, status } = await start(cleanup, home, settings);
  const intervalOf = (id: string) =>
    peekResource(state, EtcdBackupStatus, id)?.spec.defaultInterval;
  await putResource(state, Cluster, { id: "one", spec: SPEC });
  await within(DEADLINE_MS, "it has the default", () => intervalOf("one")?.seconds === 21_600n);
  const annotations = { [SETTINGS.defaultBackups.key]: "false" };
  await putResource(state, Cluster, { id: "one", spec: SPEC, annotations });
  await within(DEADLINE_MS, "it is exempt", () => intervalOf("one") === undefined);

  const endpoint = `http://127.0.0.1:${port}`;
  const spec = { bucket: "all", endpoint, accessKeyId: "a", secretAccessKey: "b" };
  await putResource(state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec });
  await putResource(state, ServerBackupRequest, { id: "server", spec: { request: "a" } });
  await within(DEADLINE_MS, "the backup runs", () => status()?.isRunning === true);
  await putResource(state, Cluster, { id: "two", spec: SPEC });
  await within(DEADLINE_MS, "it has secrets", () => !!peekResource(state, ClusterSecret, "two"));
  ok(status()?.isRunning && status()?.location.startsWith(endpoint));
});
