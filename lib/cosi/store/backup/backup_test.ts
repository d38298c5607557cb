// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { changed, draft, KIND, specText } from "../../state/conformance.ts";
import { openState } from "../../state/core.ts";
import { openKvStore } from "../kv/store.ts";
import { openSqliteStore } from "../sqlite/store.ts";
import type { StateKeys } from "../codec.ts";
import { backUp, type StateFiles } from "./back_up.ts";
import { createDraft } from "./draft.ts";
import type { FileStoreKind } from "./manifest.ts";
import { restore } from "./restore.ts";

const KEYS: StateKeys = { current: new Uint8Array(32).fill(7) };
const OTHER_KEYS: StateKeys = { current: new Uint8Array(32).fill(8) };

interface World {
  readonly directory: string;
  readonly files: StateFiles;
  open(): ReturnType<typeof openState>;
  backUp(name: string, keys?: StateKeys | "unavailable"): ReturnType<typeof backUp>;
  restore(name: string, keys?: StateKeys | "unavailable"): ReturnType<typeof restore>;
}

async function withFiles(kind: FileStoreKind, run: (world: World) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir();
  const files = {
    kind,
    path: `${directory}/state`,
    machineStore: undefined,
    auditLog: `${directory}/audit`,
  };
  try {
    await run({
      directory,
      files,
      open: async () =>
        await openState({
          store: await (kind === "sqlite" ? openSqliteStore : openKvStore)({
            path: files.path,
            keys: KEYS,
          }),
        }),
      backUp: (name, keys = KEYS) =>
        backUp({ files, keys, directory: `${directory}/${name}`, version: "1.2.3" }),
      restore: (name, keys = KEYS) => restore({ files, keys, directory: `${directory}/${name}` }),
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

for (const kind of ["sqlite", "kv"] as const) {
  Deno.test(`backUp() copies a ${kind} state under load, and restore() restores it`, () =>
    withFiles(kind, async (world) => {
      const state = await world.open();
      const versions = new Map<string, number>();
      let isOver = false;
      const write = async (id: string): Promise<void> => {
        let resource = await state.create(draft(id, "1"));
        while (!isOver) {
          versions.set(id, resource.metadata.version);
          const protoSpec = new TextEncoder().encode("x".repeat(20_000));
          resource = await state.update({ ...changed(resource), protoSpec });
        }
      };
      const writers = Array.from({ length: 8 }, (_, at) => write(`load-${at}`));
      for (let at = 0; at < 300; at++) await state.create(draft(`still-${at}`, String(at)));
      const before = new Map(versions);
      const { resources } = await world.backUp("backup");
      isOver = true;
      await Promise.all(writers);
      strictEqual(resources, 308);
      for (let at = 0; at < 300; at++) await state.destroy({ ...KIND, id: `still-${at}` });
      await rejects(world.restore("backup"), {
        code: "failedPrecondition",
        message: /is using the file/,
      });
      await state.close();
      const { kept, manifest } = await world.restore("backup");
      deepStrictEqual([manifest.resources, manifest.version], [308, "1.2.3"]);
      strictEqual(kept.length, 1);
      const again = await world.open();
      const found = await again.list(KIND);
      strictEqual(found.length, 308);
      for (const resource of found) {
        const { id, version } = resource.metadata;
        if (id.startsWith("still-")) strictEqual(specText(resource), id.slice("still-".length));
        else ok(version >= (before.get(id) ?? 0), `${id} has what was acknowledged before`);
      }
      await again.close();
      deepStrictEqual(
        (await Array.fromAsync(Deno.readDir(world.directory))).filter(({ name }) =>
          /partial|restoring|copying|journal|wal/.test(name)
        ),
        [],
      );
    }));
}

Deno.test("a symlinked state is backed up with its write-ahead log and restored to the link's target", () =>
  withFiles("sqlite", async (world) => {
    const real = `${world.directory}/disk`;
    await Deno.mkdir(real);
    await (await world.open()).close();
    await Deno.rename(world.files.path, `${real}/state`);
    await Deno.symlink(`${real}/state`, world.files.path);
    const state = await world.open();
    for (let at = 0; at < 10; at++) await state.create(draft(`r${at}`));
    // SQLite keeps the log next to the real file and ignores files next to the link.
    await rejects(Deno.stat(`${world.files.path}-wal`), Deno.errors.NotFound);
    strictEqual((await world.backUp("backup")).resources, 10);
    await state.destroy({ ...KIND, id: "r0" });
    await state.close();
    const { kept } = await world.restore("backup");
    ok(kept[0]?.startsWith(real));
    strictEqual((await Deno.lstat(world.files.path)).isSymlink, true);
    const again = await world.open();
    strictEqual((await again.list(KIND)).length, 10);
    await again.close();
  }));

Deno.test("backUp() creates missing parent folders, which only their owner can read", () =>
  withFiles("sqlite", async (world) => {
    await (await world.open()).close();
    await world.backUp("new/deeper/first");
    strictEqual(((await Deno.stat(`${world.directory}/new`)).mode ?? 0) & 0o777, 0o700);
    await world.restore("new/deeper/first");
  }));

Deno.test("backUp() rejects an existing directory and a missing state", () =>
  withFiles("sqlite", async (world) => {
    await rejects(world.backUp("backup"), { code: "notFound" });
    await (await world.open()).close();
    await rejects(world.backUp("backup", OTHER_KEYS), { code: "failedPrecondition" });
    await world.backUp("backup");
    await rejects(world.backUp("backup"), { code: "alreadyExists" });
    await Deno.writeTextFile(`${world.directory}/file`, "");
    await rejects(world.backUp("file/folder/first"), { code: "failedPrecondition" });
  }));

Deno.test("restore() changes nothing when the backup or the key is wrong", () =>
  withFiles("sqlite", async (world) => {
    const state = await world.open();
    await state.create(draft("one", "1"));
    await state.close();
    await world.backUp("backup", "unavailable");
    const before = await Deno.readFile(world.files.path);
    await rejects(world.restore("backup", OTHER_KEYS), {
      code: "failedPrecondition",
      message: /written with a different state key/,
    });
    await rejects(world.restore("missing"), {
      code: "invalidArgument",
      message: /not a complete backup/,
    });
    const manifest = `${world.directory}/backup/backup.json`;
    const text = await Deno.readTextFile(manifest);
    await Deno.writeTextFile(manifest, text.replace('"format": 1', '"format": 2'));
    await rejects(world.restore("backup"), { code: "invalidArgument", message: /has format 2/ });
    await Deno.writeTextFile(manifest, text.replace('"kind": "sqlite"', '"kind": "kv"'));
    await rejects(world.restore("backup"), { code: "invalidArgument", message: /state.kind/ });
    await Deno.writeTextFile(manifest, text);
    const copy = `${world.directory}/backup/state.sqlite`;
    const whole = await Deno.readFile(copy);
    await Deno.writeFile(copy, whole.subarray(0, 5000));
    await rejects(world.restore("backup"), { code: "dataLoss", message: /it has 5000 of/ });
    deepStrictEqual(await Deno.readFile(world.files.path), before);
    await Deno.writeFile(copy, whole);
    await Deno.writeTextFile(world.files.path, "no database at all, and long enough for a page");
    const { kept } = await world.restore("backup");
    strictEqual((await Deno.readTextFile(kept[0] ?? "")).slice(0, 11), "no database");
    const again = await world.open();
    strictEqual((await again.list(KIND)).length, 1);
    await again.close();
  }));

Deno.test("the audit log is copied while it is open, and a restore keeps the newer one", () =>
  withFiles("sqlite", async (world) => {
    await (await world.open()).close();
    const path = `${world.directory}/audit`;
    const audit = new DatabaseSync(path);
    audit.exec(
      "PRAGMA journal_mode = WAL; CREATE TABLE events (id); INSERT INTO events VALUES (1)",
    );
    await world.backUp("backup");
    audit.exec("INSERT INTO events VALUES (2)");
    audit.close();
    const { kept } = await world.restore("backup");
    const counts = [path, ...kept.filter((file) => file.includes("/audit."))].map((file) => {
      using database = new DatabaseSync(file);
      return database.prepare("SELECT id FROM events").all().length;
    });
    deepStrictEqual(counts, [1, 2]);
  }));

Deno.test("backUp() leaves other directories alone", () =>
  withFiles("sqlite", async (world) => {
    await (await world.open()).close();
    const other = `${world.directory}/backup.partial`;
    await Deno.mkdir(other);
    await Deno.writeTextFile(`${other}/notes`, "keep");
    await world.backUp("backup");
    strictEqual(await Deno.readTextFile(`${other}/notes`), "keep");
  }));

Deno.test("backUp() removes the directory of a killed backup, and no other", () =>
  withFiles("sqlite", async (world) => {
    await (await world.open()).close();
    const begin = (name: string) => createDraft(`${world.directory}/${name}`);
    const drafts = {
      killed: await begin("a"),
      recent: await begin("b"),
      running: await begin("c"),
    };
    using _ = drafts.running;
    drafts.killed[Symbol.dispose]();
    drafts.recent[Symbol.dispose]();
    const foreign = `${world.directory}/d.partial-0123abcd`;
    await Deno.mkdir(foreign);
    await Deno.writeTextFile(`${foreign}/notes`, "keep");
    for (const path of [drafts.killed.path, drafts.running.path, foreign]) {
      for (const { name } of Deno.readDirSync(path)) await Deno.utime(`${path}/${name}`, 1, 1);
    }
    await world.backUp("backup");
    const namesIn = (path: string) => [...Deno.readDirSync(path)].map(({ name }) => name).sort();
    const left = namesIn(world.directory).filter((name) => name.includes(".partial-"));
    deepStrictEqual(left.map((name) => name[0]), ["b", "c", "d"]);
    deepStrictEqual(namesIn(`${world.directory}/backup`), ["backup.json", "state.sqlite"]);
  }));
