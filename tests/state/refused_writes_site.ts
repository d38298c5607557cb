// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server on a small tmpfs, whose store can be filled and freed. Needs its own mount namespace. @module */

import { ok } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { formatError } from "../../lib/base/errors.ts";
import { startEtcdCluster } from "../../lib/cosi/store/etcd/testing_cluster.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { freeTcpPort } from "../support/ports.ts";
import { startServerProcess } from "../support/server_process.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { openMachineStore } from "../../link/logs/machine_store.ts";

function run(program: string, ...args: string[]): string {
  const { success, stdout, stderr } = new Deno.Command(program, { args }).outputSync();
  ok(success, `${program} ${args}: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

function mountDisk(cleanup: AsyncDisposableStack, size: string): string {
  const disk = Deno.makeTempDirSync();
  run("mount", "-t", "tmpfs", "-o", `size=${size}`, "none", disk);
  cleanup.defer(() => {
    run("umount", "--lazy", disk);
    Deno.removeSync(disk);
  });
  return disk;
}

function fill(disk: string, freeBytes = 0): void {
  new Deno.Command("sh", { args: ["-c", 'cat /dev/zero >>"$0"', `${disk}/fill`] }).outputSync();
  Deno.truncateSync(`${disk}/fill`, Deno.statSync(`${disk}/fill`).size - freeBytes);
}

/** Starts the server with a store of this kind; `child` is an etcd that the server starts. */
export async function startSite(cleanup: AsyncDisposableStack, kind: string) {
  const disk = mountDisk(cleanup, "96m");
  const etcdDisk = kind === "child" ? mountDisk(cleanup, "256m") : undefined;
  const etcd = kind === "etcd"
    ? cleanup.use(await startEtcdCluster(1, "--quota-backend-bytes=12000000")).members[0]?.endpoint
    : undefined;
  const place = etcd ? `{endpoints: ["${etcd}"], leaseTtl: 15s}` : `{path: ${disk}/state}`;
  const server = cleanup.use(
    await startServerProcess({
      store: () =>
        etcdDisk === undefined
          ? `kind: ${kind}, ${kind}: ${place}`
          : `kind: etcd, etcd: {child: {dataDirectory: ${etcdDisk}/etcd}}`,
      settings: {
        kms: { enabled: true },
        kubernetesProxy: { bindAddress: `127.0.0.1:${freeTcpPort()}` },
        machineStore: { path: `${disk}/machines.sqlite` },
        audit: { path: `${disk}/audit.sqlite` },
      },
    }),
  );
  const etcdctl = (...args: string[]): string => run("etcdctl", `--endpoints=${etcd}`, ...args);
  const [acknowledged, refused] = [new Set<string>(), new Set<string>()];
  /** Returns the error of a refused write. */
  const write = async (bytes = 0): Promise<string | undefined> => {
    const id = `class-${acknowledged.size + refused.size}`;
    const annotations = { filler: randomBytes(bytes).toString("base64") };
    const content = { spec: { matchLabels: ["a=b"] }, annotations };
    const error = await createResource(server.state, MachineClass, id, content)
      .then(() => undefined, formatError);
    (error === undefined ? acknowledged : refused).add(id);
    return error;
  };
  const freeDisk = (): void => Deno.removeSync(`${disk}/fill`);
  const freeStore = (): void => {
    if (etcdDisk !== undefined) Deno.removeSync(`${etcdDisk}/fill`);
    if (etcd === undefined || etcdctl("alarm", "list") === "") return;
    const [{ Status }] = JSON.parse(etcdctl("endpoint", "status", "-w", "json"));
    etcdctl("compact", "--physical", `${Status.header.revision}`);
    etcdctl("defrag");
    etcdctl("alarm", "disarm");
  };
  return {
    server,
    acknowledged,
    write,
    /** Leaves this many bytes free on the disk. */
    fillDisk: (freeBytes = 0) => fill(disk, freeBytes),
    /** Uses up the space that the store has allocated, or its quota. */
    async fillStore(): Promise<void> {
      if (etcdDisk !== undefined) fill(etcdDisk);
      for (const bytes of [150_000, 10_000, 0]) {
        while (await write(bytes) === undefined) {
          if (etcd && bytes > 0) {
            const args = [
              "-c",
              'head -c 900000 /dev/urandom | etcdctl --endpoints="$0" put fill',
              etcd,
            ];
            new Deno.Command("sh", { args }).outputSync();
          }
        }
      }
    },
    /** Stores 4 MB of logs while the server is stopped. Returns a function that measures the file. */
    async addMachineLogs(): Promise<() => number> {
      await server.end("SIGTERM");
      const path = `${disk}/machines.sqlite`;
      const limits = { retentionMs: Infinity, bytesPerMachine: Infinity, bytesInTotal: Infinity };
      const store = openMachineStore({ path, ...limits, clock: systemClock, onRemoved() {} });
      await store.putLogLines("old", Array(400).fill("line".padEnd(10_000)));
      store.close();
      await server.start();
      return () => Deno.statSync(path).size;
    },
    remount: (mode: "ro" | "rw") => run("mount", "-o", `remount,${mode}`, disk),
    freeDisk,
    freeStore,
    free(): void {
      freeDisk();
      freeStore();
    },
  };
}
