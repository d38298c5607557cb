// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server, emulated machines and a real S3 server, for tests of backups and rotations. @module */

import { strictEqual } from "node:assert/strict";
import { type Bucket, callS3 } from "../../adapters/backups/s3_client.ts";
import { startChild } from "../../lib/base/child.ts";
import type { RealKubernetes } from "../../lab/kubernetes/real/programs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { type ClusterWorld, createWorld } from "../../lab/world.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { hasProgram } from "./lab_server.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "./emulated_cluster.ts";
import { freeTcpPort } from "./ports.ts";
import {
  createResource,
  ctl,
  listResources,
  type ServerProcess,
  type ServerProcessOptions,
  TALOS_VERSION,
  within,
} from "./server_process.ts";
import { startSite } from "./site.ts";

const KUBERNETES = ["1.34.1", "1.35.0"];

/** Whether {@linkcode startMinio} can work. */
export function hasMinio(): boolean {
  return hasProgram("minio", "--version");
}

/** Starts MinIO on loopback with an empty bucket. */
export async function startMinio(): Promise<{ bucket: Bucket } & AsyncDisposable> {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const address = `127.0.0.1:${freeTcpPort()}`;
  const keys = {
    accessKeyId: "backups",
    secretAccessKey: `a/+${crypto.randomUUID()}`,
    sessionToken: "",
  };
  const bucket = { bucket: "etcd", region: "", endpoint: `http://${address}`, ...keys };
  cleanup.defer(
    startChild("env", [
      ...[`HOME=${directory}`, "MINIO_UPDATE=off", "MINIO_BROWSER=off"],
      ...[`MINIO_ROOT_USER=${keys.accessKeyId}`, `MINIO_ROOT_PASSWORD=${keys.secretAccessKey}`],
      ...["minio", "server", "--quiet", "--address", address, `${directory}/drive`],
    ], { endsBy: "KILL" }).close,
  );
  const { signal } = new AbortController();
  await within(
    DEADLINE_MS,
    "MinIO makes a bucket",
    () => callS3(bucket, { method: "PUT" }, signal).then(() => true, () => false),
  );
  const started = cleanup.move();
  return { bucket, [Symbol.asyncDispose]: () => started.disposeAsync() };
}

/** A running cluster and its server. */
export interface BackupSite extends AsyncDisposable {
  readonly server: ServerProcess;
  readonly controlPlanes: readonly EmulatedMachine[];
  readonly worker: EmulatedMachine;
  readonly cluster: ClusterWorld;
  /** Waits for a condition. On timeout, the error lists the controllers' wait reasons. */
  until(what: string, holds: () => boolean | Promise<boolean>): Promise<void>;
  /** Runs `ctl cluster VERB CLUSTER …`, or `ctl GROUP VERB CLUSTER …`, and checks its exit code. */
  run(code: number, verb: string, ...args: string[]): Promise<string>;
  /** Kills the server and starts it again. */
  kill(): Promise<void>;
}

interface BackupSiteOptions extends Pick<ServerProcessOptions, "program"> {
  /** The Talos version of the cluster. */
  readonly talos?: string;
  /** Another version that is offered. */
  readonly upgrade?: string;
}

/** Starts a server with these settings of `etcdBackup`, and a cluster with one worker. */
export async function startBackupSite(
  size: number,
  settings: object,
  real?: RealKubernetes,
  { talos = TALOS_VERSION, upgrade = "1.13.9", ...serverOptions }: BackupSiteOptions = {},
): Promise<BackupSite> {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, world, startMachine } = await startSite(cleanup, 0, {
    ...serverOptions,
    versions: { [talos]: KUBERNETES, [upgrade]: KUBERNETES },
    machine: { talosVersion: `v${talos}` },
    settings: { etcdBackup: settings },
    world: createWorld(Date.now, real),
  });
  const worker = startMachine();
  const controlPlanes = Array.from({ length: size }, () => startMachine());
  const until: BackupSite["until"] = (what, holds) =>
    within(DEADLINE_MS, what, holds).catch(async (cause) => {
      const waits = (await listResources(state, ControllerWait)).filter(({ spec }) =>
        spec.state !== "declined"
      );
      throw new Error(
        [what, ...waits.map(({ metadata, spec }) => `${metadata.id}: ${spec.reason}`)].join("\n"),
        { cause },
      );
    });
  for (const { uuid } of [worker, ...controlPlanes]) await untilInventoried(state, uuid);
  await createCluster(
    state,
    controlPlanes.map(({ uuid }) => uuid),
    [worker.uuid],
    undefined,
    talos,
  );
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await until("the cluster is ready", () => isReady(state));
  const started = cleanup.move();
  return {
    server,
    controlPlanes,
    worker,
    cluster: world.cluster([...world.clusters().keys()].find(Boolean) ?? ""),
    until,
    run: async (code, verb, ...args) => {
      let result: [number, string] | undefined;
      const words = verb.includes(" ") ? verb.split(" ") : ["cluster", verb];
      void ctl(server, ...words, CLUSTER, ...args).then((ended) => result = ended);
      await until(`ctl ${words.join(" ")} ends`, () => result !== undefined);
      strictEqual(result?.[0], code, result?.[1] ?? "");
      return result?.[1] ?? "";
    },
    kill: async () => {
      await server.end("SIGKILL");
      await server.start();
      await within(
        DEADLINE_MS,
        "the API answers",
        () => isReady(state).then(() => true, () => false),
      );
    },
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}
