// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server's CPU and memory for an etcd backup through the tunnel, which includes reading
 * it back. It uses MinIO if installed, otherwise a directory. Arguments: sizes in MiB. The second
 * default size is ten times the first, to show that memory does not grow with the size.
 *
 * These databases are zeros, in messages of 32 KiB. A last, smaller backup has messages of 1 KiB, as
 * Talos sends them, which compress to about a quarter.
 *
 * `BATUTA_BENCH_BASELINE` names the executable of an earlier release, which runs afterwards.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { writeExecutable } from "../support/program.ts";
import { ctl } from "../support/server_process.ts";
import { type BackupSite, hasMinio, startBackupSite, startMinio } from "../support/backup_site.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";
import { BASELINE } from "./fleet_launcher.ts";

type Figure = readonly [name: string, value: number, unit: string];

const SIZES_MIB = Deno.args.length > 0 ? Deno.args.map(Number) : sized([64, 640], [16]);
const SMALL_MESSAGES_MIB = sized(24, 4);
const USES_S3 = hasMinio();

async function backUp({ server, cluster }: BackupSite, mib: number, how = ""): Promise<Figure[]> {
  cluster.content.sizeBytes = mib * 2 ** 20;
  let peakKib = 0;
  const timer = setInterval(
    async () => peakKib = Math.max(await residentKib(server.pid), peakKib),
    100,
  );
  const beforeMs = await cpuMs(server.pid);
  const [code, said] = await ctl(server, "backup", "create", CLUSTER);
  clearInterval(timer);
  if (code !== 0) throw new Error(said);
  const seconds = (await cpuMs(server.pid) - beforeMs) / 1000;
  const what = `backup of ${mib} MiB${how} to ${USES_S3 ? "S3" : "a folder"}`;
  return [
    [`${what}: peak memory of the server`, peakKib / 1024, "MiB"],
    [`${what}: CPU of the server per GiB`, seconds * 1024 / mib, "s"],
  ];
}

async function measure(program: string, folder: string): Promise<Figure[]> {
  await using minio = USES_S3 ? await startMinio() : undefined;
  await using site = await startBackupSite(1, minio ? {} : { folder }, undefined, { program });
  const { server, cluster } = site;
  if (minio) {
    await putResource(server.state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec: minio.bucket });
  }
  const figures: Figure[] = [
    ["server RSS before a backup", await residentKib(server.pid) / 1024, "MiB"],
  ];
  for (const mib of SIZES_MIB) figures.push(...await backUp(site, mib));
  cluster.content.pieceBytes = 1024;
  cluster.content.padding = Buffer.from(randomBytes(150).toString("hex").repeat(3));
  return [...figures, ...await backUp(site, SMALL_MESSAGES_MIB, " in messages of 1 KiB")];
}

await using cleanup = new AsyncDisposableStack();
const directory = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
await writeExecutable(`${directory}/batuta`);
const own = await measure(`${directory}/batuta`, `${directory}/own`);
const baseline = BASELINE === undefined ? [] : await measure(BASELINE, `${directory}/baseline`);
for (const [at, figure] of own.entries()) {
  const peerValue = baseline[at]?.[1];
  report(...figure, peerValue === undefined ? undefined : { peer: "baseline", peerValue });
}
