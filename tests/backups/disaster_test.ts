// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Loses the server's whole host, and rebuilds it from the bucket and the recovery key alone.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { systemClock } from "../../lib/base/clock.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { ensureOwnCertificate } from "../../server/api/own_certificate.ts";
import { hasMinio, startMinio } from "../support/backup_site.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { startInitializedServer } from "../support/initialized_server.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";

const programs = findKubernetesPrograms();

/** Each attempt starts a program, so they are spaced out. */
function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  return within(DEADLINE_MS, what, async () => {
    if (await holds().catch(() => false)) return true;
    await systemClock.sleep(2000);
    return false;
  });
}

Deno.test(
  "a lost host is rebuilt from S3 and the recovery key (needs MinIO, Kubernetes, kubectl)",
  {
    ignore: !programs || !hasMinio() || !hasProgram("kubectl"),
  },
  async () => {
    ok(programs);
    await using cleanup = new AsyncDisposableStack();
    const { bucket } = cleanup.use(await startMinio());
    const server = await startInitializedServer(cleanup, async (host) => {
      // A file that only the configuration knows, and without which the server does not start.
      await ensureOwnCertificate(`${host}/tls`, ["localhost"], Date.now());
      return { "kms.enabled": true, "outbound.caBundle": `${host}/tls/ca.pem` };
    });
    const { host, laptop, config, env, run } = server;
    const [key, bundle] = [`${laptop}/recovery.key`, `${host}/tls/ca.pem`];
    await Deno.rename(/\S+(?=: move it there now)/.exec(server.welcome)?.[0] ?? "", key);
    const caPem = await Deno.readTextFile(bundle);
    env.AWS_ACCESS_KEY_ID = bucket.accessKeyId;
    env.AWS_SECRET_ACCESS_KEY = bucket.secretAccessKey;
    await run(0, "ctl", "backup", "bucket", bucket.bucket, "--s3-endpoint", bucket.endpoint);

    const machine = startMachine({
      kernelArgs: server.kernelArgs,
      bindAddress: "127.0.0.1",
      talosVersion: `v${TALOS_VERSION}`,
      world: createWorld(Date.now, { programs, directory: `${laptop}/kubernetes` }),
    });
    cleanup.defer(() => machine.close());
    const create = [
      "ctl",
      "cluster",
      "create",
      "one",
      "--disk-encryption",
      "--kubernetes",
      "1.34.1",
    ];
    await until("the machine is free", () => run(0, ...create, "--dry-run").then(Boolean));
    await run(0, ...create, "--yes");
    ok(
      Object.values(machine.disk.volumes ?? {}).some((slots) =>
        slots !== "xfs" && slots[0]?.sealedData
      ),
    );
    await run(
      0,
      "ctl",
      "kubeconfig",
      "one",
      `${laptop}/kubeconfig`,
      "--service-account=ci",
      "--groups=system:masters",
    );
    const kubectl = (line: string) =>
      runProgram("kubectl", [
        `--kubeconfig=${laptop}/kubeconfig`,
        `--cache-dir=${laptop}/cache`,
        ...line.split(" "),
      ]);
    await kubectl("create configmap proof --from-literal=word=before");
    const hasEtcdBackup = async () => /\.snapshot/.test(await run(0, "ctl", "backup", "list"));
    await until("etcd is backed up without a schedule of its own", hasEtcdBackup);
    match(
      await run(0, "ctl", "backup", "create", "--server"),
      /verified: http:.*\/server\/\w{16}\//,
    );
    const text = await Deno.readTextFile(config);

    await server.stop("SIGKILL");
    await Deno.remove(host, { recursive: true });
    await machine.powerOff();
    machine.powerOn();
    const restore = ["state", "restore", `s3://${bucket.bucket}`, "--config", config];
    restore.push("--s3-endpoint", bucket.endpoint);
    match(await run(1, ...restore), /does not exist, so pass --key/);
    match(await run(0, ...restore, "--key", key, "--dry-run"), /server localhost as of[^]*intact/);
    ok(!existsSync(host) && machine.view().services.cri !== "Running");
    match(await run(0, ...restore, "--key", key), /Created \S+state-key[^]*Restored \d+ resources/);
    deepStrictEqual([config, bundle].map((path) => Deno.readTextFileSync(path)), [text, caPem]);
    delete env.AWS_SECRET_ACCESS_KEY;
    await server.start();

    await within(
      DEADLINE_MS,
      "the disks are unlocked",
      () => machine.view().services.cri === "Running",
    );
    const read = () => kubectl("get configmap proof -o jsonpath={.data.word}");
    await until("the kubeconfig from before works", () => read().then(Boolean));
    strictEqual(await read(), "before");
    await until(
      "the pause ends",
      async () => !/one/.test(await run(0, "ctl", "get", "restorechecks", "-o", "name")),
    );
    ok(await hasEtcdBackup());
    await run(0, "ctl", "backup", "create", "--server");
  },
);
