// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta state` as operators use it: beside a server that runs under load, and after it was killed.
 *
 * @module
 */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { dirname } from "node:path";
import { ensureOwnCertificate } from "../../server/api/own_certificate.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import {
  createResource,
  listResources,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { batutaCommand } from "../support/program.ts";

interface Run {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

async function runState(args: readonly string[], env: Record<string, string> = {}): Promise<Run> {
  const { code, stdout, stderr } = await batutaCommand({
    args: ["state", ...args],
    env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", ...env },
    stdin: "null",
  }).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}

Deno.test("batuta state backs up a server under load and restores it after a kill", async () => {
  await using server = await startServerProcess();
  const directory = await Deno.makeTempDir();
  try {
    const backup = `${directory}/backup`;
    const config = ["--config", server.configPath];
    const key = { BATUTA_STATE_KEY: server.stateKey };
    const acknowledged: string[] = [];
    let isOver = false;
    const write = async (writer: number): Promise<void> => {
      for (let at = 0; !isOver; at++) {
        const id = `class-${writer}-${at}`;
        await createResource(server.state, MachineClass, id, { matchLabels: [`n = ${at}`] });
        acknowledged.push(id);
      }
    };
    const writing = Promise.all(Array.from({ length: 4 }, (_, writer) => write(writer)));
    await within(120_000, "the server takes writes", () => acknowledged.length >= 40);
    const before = [...acknowledged];
    const api = `${dirname(server.configPath)}/api`;
    const { caPem } = await ensureOwnCertificate(api, ["localhost"], Date.now());
    const made = await runState(["backup", ...config, backup], key);
    isOver = true;
    await writing;
    strictEqual(made.code, 0, made.errors);
    match(made.out, /^Backed up \d+ resources .* and the machine store .*every record was read/);
    match(made.out, /own CA is in it[^]*Not in the backup[^]*state\.key/);
    const refused = await runState(["restore", ...config, backup], key);
    strictEqual(refused.code, 1);
    match(refused.errors, /a server is using the file; stop the server first/);
    await createResource(server.state, MachineClass, "later", { matchLabels: ["later"] });

    await server.end("SIGKILL");
    await Deno.remove(api, { recursive: true });
    const restored = await runState(["restore", ...config, backup], key);
    strictEqual(restored.code, 0, restored.errors);
    match(restored.out, /^Restored \d+ resources and the machine store as of 20/);
    strictEqual(restored.out.match(/is kept as .*state\.sqlite\.replaced-/g)?.length, 1);
    strictEqual((await ensureOwnCertificate(api, ["localhost"], Date.now())).caPem, caPem);
    await server.start();
    const classes = await listResources(server.state, MachineClass);
    const found = new Map(classes.map(({ metadata, spec }) => [metadata.id, spec.matchLabels]));
    for (const id of before) ok(found.has(id), `${id} was acknowledged before`);
    strictEqual(found.has("later"), false);
    for (const [id, labels] of found) deepStrictEqual(labels, [`n = ${id.split("-")[2]}`]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("batuta state explains why a backup or restore is not possible", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const document = async (state: string): Promise<string[]> => {
      const path = `${directory}/batuta.yaml`;
      await Deno.writeTextFile(
        path,
        `machineApiAdvertisedUrl: grpc://127.0.0.1:8090
kubernetesReleases: {discover: false}
siderolink: {allowLocalAdvertised: true}
wireguard: {advertisedEndpoint: "127.0.0.1:50180"}
state: {${state}, key: {env: BATUTA_STATE_KEY}}
machineStore: {path: ${directory}/machines.sqlite}
talosVersions: [{version: "1.12.11", kubernetes: ["1.34.1"]}]
`,
      );
      return ["--config", path];
    };
    const failure = async (command: string, state: string): Promise<string> => {
      const run = await runState([command, ...await document(state), `${directory}/backup`]);
      strictEqual(run.code, 1, run.errors);
      return run.errors;
    };
    const sqlite = `sqlite: {path: ${directory}/state.sqlite}`;
    match(await failure("backup", sqlite), /the state file ".*state.sqlite" does not exist/);
    match(await failure("restore", sqlite), /is not a complete backup/);
    const etcd = "kind: etcd, etcd: {endpoints: ['http://127.0.0.1:1']}";
    match(await failure("backup", etcd), /etcdctl --endpoints=http:\/\/127.0.0.1:1 snapshot save/);
    const child = "kind: etcd, etcd: {child: {dataDirectory: /srv/etcd}}";
    match(await failure("backup", child), /copy the directory "\/srv\/etcd"/);
    match(await failure("backup", "kind: kv"), /state\.kv\.path/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
