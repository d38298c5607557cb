// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/**
 * Tests a server with a child etcd: neither process outlives the other, and the state survives
 * both.
 *
 * @module
 */

import { match, ok, strictEqual } from "node:assert/strict";
import { writeProgram } from "../../lib/base/write_program.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import {
  createResource,
  listResources,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";

const MISSING_ETCD = hasProgram("etcd", "--version") ? "" : " (skipped: etcd is not installed)";
const ignore = MISSING_ETCD !== "" || Deno.build.os !== "linux";

/** Generous: the tests share their processors with others. */
const DEADLINE_MS = 60_000;

/** An etcd wrapper that fails to start while a `.broken` file exists next to it. */
const FRAGILE = `#!/bin/sh
if [ -e "$0.broken" ]; then echo "the disk is on fire" >&2; exit 3; fi
exec etcd "$@"
`;

/** The PIDs of the etcd processes whose data is in a directory. */
function etcdsOf(directory: string): number[] {
  const found: number[] = [];
  for (const { name } of Deno.readDirSync("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    try {
      const [program = "", ...args] = Deno.readTextFileSync(`/proc/${name}/cmdline`).split("\0");
      if (!/(^|\/)etcd$/.test(program)) continue;
      if (args.includes(`--data-dir=${directory}/etcd`)) found.push(Number(name));
    } catch {
      // The process has exited in the meantime.
    }
  }
  return found;
}

async function withServer(
  run: (server: ServerProcess, directory: string) => Promise<void>,
): Promise<void> {
  let directory = "";
  await using server = await startServerProcess({
    store(given) {
      directory = given;
      writeProgram(`${given}/fragile-etcd`, FRAGILE);
      const child = `{dataDirectory: ${given}/etcd, binary: ${given}/fragile-etcd}`;
      return `kind: etcd, etcd: {child: ${child}}`;
    },
  });
  await run(server, directory);
}

function createCluster(server: ServerProcess, id: string): Promise<void> {
  return createResource(server.state, Cluster, id, {
    talosVersion: TALOS_VERSION,
    kubernetesVersion: "1.34.1",
  });
}

async function clusters(server: ServerProcess): Promise<string> {
  const found = await listResources(server.state, Cluster);
  return found.map(({ metadata }) => metadata.id).sort().join();
}

Deno.test({
  name: `a killed server leaves no etcd process behind and loses no data${MISSING_ETCD}`,
  ignore,
  fn: () =>
    withServer(async (server, directory) => {
      strictEqual((Deno.statSync(`${directory}/etcd`).mode ?? 0) & 0o777, 0o700);
      await createCluster(server, "one");
      strictEqual(etcdsOf(directory).length, 1);
      await server.end("SIGKILL");
      await within(DEADLINE_MS, "etcd has ended", () => etcdsOf(directory).length === 0);
      await server.start();
      strictEqual(await clusters(server), "one");
      await createCluster(server, "two");
      strictEqual(await server.end("SIGTERM"), 0);
      strictEqual(etcdsOf(directory).length, 0);
      await server.start();
      strictEqual(await clusters(server), "one,two");
    }),
});

Deno.test({
  name: `a server restarts a killed etcd, and exits if the restart fails${MISSING_ETCD}`,
  ignore,
  fn: () =>
    withServer(async (server, directory) => {
      const { pid } = server;
      await createCluster(server, "one");
      const [first = 0, ...others] = etcdsOf(directory);
      strictEqual(others.length, 0);
      Deno.kill(first, "SIGKILL");
      // The write waits until etcd has restarted.
      await createCluster(server, "two");
      strictEqual(server.pid, pid);
      const [second = 0] = etcdsOf(directory);
      ok(second !== 0 && second !== first);
      const said = (pattern: RegExp): string =>
        server.logLines.find((line) => pattern.test(line)) ?? "";
      const again = /"attempt":1,"msg":"etcd restarted"/;
      await within(DEADLINE_MS, "the log says that etcd runs", () => said(again) !== "");
      match(said(/"msg":"etcd exited"/), /Killed/);

      Deno.writeTextFileSync(`${directory}/fragile-etcd.broken`, "");
      Deno.kill(second, "SIGKILL");
      strictEqual(await server.ended, 1);
      match(said(/the disk is on fire/), /"msg":"etcd output"/);
      match(said(/"msg":"server failed"/), /Cannot keep etcd running/);
      strictEqual(etcdsOf(directory).length, 0);

      Deno.removeSync(`${directory}/fragile-etcd.broken`);
      await server.start();
      strictEqual(await clusters(server), "one,two");
    }),
});
