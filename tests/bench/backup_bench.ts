// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server's CPU and memory for an etcd backup through the tunnel, which includes reading
 * it back. It uses MinIO if installed, otherwise a directory. Arguments: sizes in MiB. The second
 * default size is ten times the first, to show that memory does not grow with the size.
 *
 * @module
 */

import { putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { ctl } from "../support/server_process.ts";
import { hasMinio, startBackupSite, startMinio } from "../support/backup_site.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
const minio = hasMinio() ? cleanup.use(await startMinio()) : undefined;
const { server, cluster } = cleanup.use(await startBackupSite(1, minio ? {} : { folder }));
if (minio) {
  await putResource(server.state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec: minio.bucket });
}
report("server RSS before a backup", await residentKib(server.pid) / 1024, "MiB");
for (const mib of Deno.args.length > 0 ? Deno.args.map(Number) : sized([64, 640], [16])) {
  cluster.content.sizeBytes = mib * 2 ** 20;
  let peakKib = 0;
  const timer = setInterval(
    async () => peakKib = Math.max(await residentKib(server.pid), peakKib),
    100,
  );
  const beforeMs = await cpuMs(server.pid);
  const [code, said] = await ctl(server, "cluster", "backup", CLUSTER);
  clearInterval(timer);
  if (code !== 0) throw new Error(said);
  const what = `backup of ${mib} MiB to ${minio ? "S3" : "a folder"}`;
  report(`${what}: peak memory of the server`, peakKib / 1024, "MiB");
  const seconds = (await cpuMs(server.pid) - beforeMs) / 1000;
  report(`${what}: CPU of the server per GiB`, seconds * 1024 / mib, "s");
}
