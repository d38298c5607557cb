// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Restores the backups that a server has written: into etcd, into SQLite, and over a fresh install.

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { dirname } from "node:path";
import { FORMAT, IMPORTING } from "../../lib/cosi/store/format.ts";
import { openStopped } from "../../lib/cosi/store/stopped.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { setConfigKeys } from "../../cli/config_edit.ts";
import { hasProgram } from "../support/run_program.ts";
import { ctl, type ServerProcess, startServerProcess } from "../support/server_process.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";

async function writeClass({ state }: ServerProcess, label: string): Promise<void> {
  await putResource(state, MachineClass, { id: "a", spec: { matchLabels: [label] } });
}

async function readClass({ state }: ServerProcess): Promise<unknown[]> {
  const found = await findResource(state, MachineClass, "a");
  return [found?.metadata.version, found?.spec.matchLabels[0]];
}

function change({ configPath }: ServerProcess, values: Record<string, unknown>): void {
  Deno.writeTextFileSync(configPath, setConfigKeys(Deno.readTextFileSync(configPath), values));
}

async function restorer(cleanup: AsyncDisposableStack, env: Record<string, string>) {
  const batuta = batutaIn(cleanup, await makeHome(cleanup), env);
  return async (expected: number, ...args: string[]): Promise<string> => {
    const { code, out, errors } = await batuta("state", "restore", ...args).ended;
    strictEqual(code, expected, out + errors);
    return out + errors;
  };
}

Deno.test("a state on etcd is backed up, also before a migration, and restored (needs etcd)", {
  ignore: !hasProgram("etcd"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await makeHome(cleanup);
  const server = cleanup.use(
    await startServerProcess({
      store: (directory) => `kind: etcd, etcd: {child: {dataDirectory: ${directory}/etcd}}`,
      settings: { etcdBackup: { folder }, serverBackup: { interval: "1h" } },
    }),
  );
  const [home, config] = [dirname(server.configPath), ["--config", server.configPath]];
  const restore = await restorer(cleanup, { BATUTA_STATE_KEY: server.stateKey });
  /** Returns the format of the stopped state, and then sets it. */
  const swapFormat = async (prefix: string, format: number) => {
    const target = {
      kind: "etcd child",
      dataDirectory: `${home}/etcd`,
      binary: undefined,
      prefix,
    } as const;
    const store = await openStopped(
      target,
      { current: Uint8Array.fromBase64(server.stateKey) },
      "test",
    );
    const image = await store.load();
    await store.commit({ changes: [], revision: image.revision, epochs: [], format });
    await store.close();
    return image.format;
  };
  for (const label of ["one", "two", "three"]) await writeClass(server, label);
  strictEqual((await ctl(server, "backup", "create", "--server"))[0], 0);
  await writeClass(server, "later");
  await server.end("SIGTERM");
  match(await restore(1, folder, ...config), /etcd has a state already/);

  await Deno.remove(`${home}/etcd`, { recursive: true });
  match(await restore(0, folder, ...config), /Restored \d+ resources into etcd/);
  await server.start();
  deepStrictEqual(await readClass(server), [3, "three"]);
  await writeClass(server, "four");
  await server.end("SIGTERM");

  await swapFormat("/cosi", FORMAT - 1);
  await server.start();
  deepStrictEqual(await readClass(server), [4, "four"]);
  const copy = /\/[^\s"\\]+state\.format-\d+-revision-\d+/.exec(server.logLines.join("\n"))?.[0] ??
    "";
  await server.end("SIGTERM");
  change(server, { "state.etcd.prefix": "/rollback" });
  await restore(0, copy, ...config);
  strictEqual(await swapFormat("/rollback", IMPORTING), FORMAT - 1);
  await rejects(server.start(), /a restore was interrupted/);

  change(server, {
    "state.kind": "sqlite",
    "state.etcd": null,
    "state.sqlite.path": `${home}/moved/state.sqlite`,
  });
  await restore(0, copy, ...config);
  await server.start();
  deepStrictEqual(await readClass(server), [4, "four"]);
});

Deno.test("a restore replaces the configuration of a fresh install only on request", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await makeHome(cleanup);
  const server = cleanup.use(await startServerProcess({ settings: { etcdBackup: { folder } } }));
  const [home, original] = [dirname(server.configPath), Deno.readTextFileSync(server.configPath)];
  const restore = await restorer(cleanup, {});
  await Deno.writeTextFile(`${folder}/key`, `\uFEFF${server.stateKey}\r\n`);
  const args = [folder, "--config", server.configPath, "--key", `${folder}/key`];
  await writeClass(server, "one");
  strictEqual((await ctl(server, "backup", "create", "--server"))[0], 0);
  await writeClass(server, "later");
  await Deno.writeTextFile(`${home}/fresh-key`, new Uint8Array(32).fill(9).toBase64());
  change(server, { "state.key": { file: `${home}/fresh-key` } });
  const fresh = Deno.readTextFileSync(server.configPath);
  match(await restore(1, ...args, "--replace-config"), /stop the server first/);
  strictEqual(Deno.readTextFileSync(server.configPath), fresh);
  await server.end("SIGTERM");

  match(await restore(0, ...args), /Kept \S+, which differs from the backup's/);
  await server.start();
  deepStrictEqual(await readClass(server), [1, "one"]);
  await server.end("SIGTERM");

  const printed = await restore(0, ...args, "--replace-config");
  match(printed, /content of \S+state-key in BATUTA_STATE_KEY/);
  const kept = /\S+yaml\.replaced-\S+/.exec(printed)?.[0] ?? "";
  deepStrictEqual(
    [server.configPath, kept, `${home}/state-key`].map((path) => Deno.readTextFileSync(path)),
    [original, fresh, `${server.stateKey}\n`],
  );
  await server.start();
  deepStrictEqual(await readClass(server), [1, "one"]);
});
