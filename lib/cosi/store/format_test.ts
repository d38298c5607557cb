// SPDX-License-Identifier: AGPL-3.0-or-later

// These tests write states in format 1 without using the product's code, because stored data must
// always stay readable. If a test here fails, add a migration; do not change the expectation.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createCipheriv, createHash } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { zstdCompressSync } from "node:zlib";
import { create, toBinary } from "@bufbuild/protobuf";
import { ResourceSchema } from "../../../proto/gen/cosi/resource_pb.ts";
import { openState } from "../state/core.ts";
import { openKvStore } from "./kv/store.ts";
import { openSqliteStore } from "./sqlite/store.ts";
import type { Store } from "../state/store.ts";

const KEY = new Uint8Array(32).fill(9);
const KIND = { namespace: "default", type: "Things.example.org" };
const LONG = "long ".repeat(2000);

function numbers(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(values.length * 8);
  values.forEach((value, at) => new DataView(bytes.buffer).setUint32(at * 8 + 4, value));
  return bytes;
}

/** Encrypts a record: 0x01, a 12-byte nonce, the AES-256-GCM ciphertext and its tag. */
function encrypted(plain: Uint8Array): Uint8Array {
  const nonce = new Uint8Array(12).fill(3);
  const cipher = createCipheriv("aes-256-gcm", KEY, nonce);
  const body = [...cipher.update(plain), ...cipher.final()];
  return Uint8Array.of(1, ...nonce, ...body, ...cipher.getAuthTag());
}

/** 0x00, the letter of the compression, a zstd frame. */
function compressed(plain: Uint8Array): Uint8Array {
  return Uint8Array.of(0, "z".charCodeAt(0), ...zstdCompressSync(plain));
}

function wire(id: string, text: string): Uint8Array {
  return toBinary(
    ResourceSchema,
    create(ResourceSchema, {
      metadata: {
        ...KIND,
        id,
        version: "4",
        owner: "me",
        phase: "tearingDown",
        created: { seconds: 1_700_000_000n },
        labels: { a: "b" },
        finalizers: ["f"],
      },
      spec: { protoSpec: new TextEncoder().encode(text) },
    }),
  );
}

const RECORDS: Readonly<Record<string, Uint8Array>> = {
  long: encrypted(compressed(wire("long", LONG))),
  short: encrypted(wire("short", "short")),
};
const KEY_CHECK = encrypted(new TextEncoder().encode("state key check"));
const EPOCH = numbers(77, 1);

function writeSqlite(path: string): void {
  using database = new DatabaseSync(path);
  database.exec(`
    PRAGMA journal_mode = WAL;
    CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE kinds (
      kind INTEGER PRIMARY KEY, namespace TEXT NOT NULL, type TEXT NOT NULL,
      revision INTEGER NOT NULL, count INTEGER NOT NULL, UNIQUE (namespace, type));
    CREATE TABLE resources (
      kind INTEGER NOT NULL, id BLOB NOT NULL, value BLOB NOT NULL, UNIQUE (kind, id));
  `);
  const salt = new Uint8Array(16).fill(5);
  const meta = { format: Uint8Array.of(1), salt, keyCheck: KEY_CHECK, revision: numbers(11) };
  for (const [name, value] of Object.entries({ ...meta, epochs: EPOCH })) {
    database.prepare("INSERT INTO meta VALUES (?, ?)").run(name, value);
  }
  database.prepare("INSERT INTO kinds VALUES (1, ?, ?, 12, 2)").run(KIND.namespace, KIND.type);
  for (const [id, value] of Object.entries(RECORDS)) {
    const hash = createHash("sha256").update(id).update(salt).digest().subarray(0, 20);
    database.prepare("INSERT INTO resources VALUES (1, ?, ?)").run(hash, value);
  }
}

async function writeKv(path: string): Promise<void> {
  using kv = await Deno.openKv(path);
  await kv.set(["batuta", "meta", "revision"], numbers(12));
  await kv.set(["batuta", "meta", "epochs"], EPOCH);
  await kv.set(["batuta", "meta", "key-check"], KEY_CHECK);
  await kv.set(["batuta", "kind", KIND.namespace, KIND.type], numbers(12, 2));
  for (const [id, value] of Object.entries(RECORDS)) {
    const hash = createHash("sha256").update(id).digest("hex");
    const key = ["batuta", "resource", KIND.namespace, KIND.type, hash];
    // The first byte of each part is the number of parts that follow.
    const half = value.length >> 1;
    await kv.set([...key, 0], Uint8Array.of(1, ...value.subarray(0, half)));
    await kv.set([...key, 1], Uint8Array.of(0, ...value.subarray(half)));
  }
}

interface Format {
  readonly write: (path: string) => void | Promise<void>;
  readonly open: (path: string) => Promise<Store>;
}

const FORMATS: Readonly<Record<string, Format>> = {
  sqlite: {
    write: writeSqlite,
    open: (path) => openSqliteStore({ path, keys: { current: KEY } }),
  },
  kv: { write: writeKv, open: (path) => openKvStore({ path, keys: { current: KEY } }) },
};

for (const [kind, { write, open }] of Object.entries(FORMATS)) {
  Deno.test(`a state of format 1 on ${kind} loads completely and can be written`, async () => {
    const directory = await Deno.makeTempDir();
    try {
      const path = `${directory}/state`;
      await write(path);
      const state = await openState({ store: await open(path) });
      const found = await state.list(KIND);
      deepStrictEqual(found.map(({ metadata }) => metadata.id), ["long", "short"]);
      strictEqual(new TextDecoder().decode(found[0]?.protoSpec), LONG);
      deepStrictEqual(found[1]?.metadata, {
        ...KIND,
        id: "short",
        version: 4,
        owner: "me",
        phase: "tearingDown",
        created: { seconds: 1_700_000_000n, nanos: 0 },
        updated: undefined,
        labels: { a: "b" },
        annotations: {},
        finalizers: ["f"],
      });
      await state.update({
        metadata: { ...found[1].metadata, finalizers: [] },
        protoSpec: new Uint8Array(1),
        yamlSpec: "",
      }, { owner: "me" });
      await state.close();
      const again = await openState({ store: await open(path) });
      strictEqual((await again.get({ ...KIND, id: "short" })).metadata.version, 5);
      await again.close();
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}
