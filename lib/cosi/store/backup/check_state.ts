// SPDX-License-Identifier: AGPL-3.0-or-later

/** Verifies a copy of the state store by reading every record. @module */

import { DatabaseSync } from "node:sqlite";
import { CodedError } from "../../../base/errors.ts";
import { type Codec, createCodec, type StateKeys } from "../codec.ts";
import { openKvStore } from "../kv/store.ts";
import { SqliteFile } from "../sqlite/file.ts";
import { explainSqliteError } from "../sqlite/open.ts";
import type { FileStoreKind } from "./manifest.ts";

/**
 * The decryption keys; `undefined` for an unencrypted state, `unavailable` if the keys are missing.
 */
export type KeyAccess = StateKeys | undefined | "unavailable";

/** The summary of a verified state. */
interface Checked {
  readonly resources: number;
  readonly stateFormat: number | undefined;
}

/** The number of record bytes to read in one batch. */
const PIECE = 1 << 20;

/** A pass-through codec, for when the keys are unavailable. */
const PASS_THROUGH_CODEC: Codec = { seal: (wire) => wire, open: (record) => record };

/** Runs SQLite's integrity check and throws if it fails. */
export function checkDatabase(path: string): void {
  const database = new DatabaseSync(path);
  try {
    const row = database.prepare("PRAGMA quick_check(1)").get();
    const finding = String(Object.values(row ?? {})[0]);
    if (finding !== "ok") throw new Error(`malformed: ${finding}`);
  } catch (error) {
    throw explainSqliteError("read", path, error);
  } finally {
    database.close();
  }
}

/**
 * Verifies a state that no other process has open.
 *
 * @throws CodedError if the state is damaged, a resource is missing, or the key is wrong.
 */
export async function checkState(
  kind: FileStoreKind,
  path: string,
  keys: KeyAccess,
): Promise<Checked> {
  return kind === "sqlite" ? checkSqlite(path, keys) : await checkKv(path, keys);
}

function checkSqlite(path: string, keys: KeyAccess): Checked {
  // SQLite may not detect a truncated file until it reads the end.
  checkDatabase(path);
  const file = new SqliteFile(
    path,
    keys === "unavailable" ? PASS_THROUGH_CODEC : createCodec(keys),
  );
  try {
    file.checkCounts();
    let count = 0;
    for (;;) {
      const found = file.nextResources(PIECE);
      if (found.length === 0) return { resources: count, stateFormat: file.head().format };
      count += found.length;
    }
  } finally {
    file.close();
  }
}

async function checkKv(path: string, keys: KeyAccess): Promise<Checked> {
  checkDatabase(path);
  if (keys === "unavailable") {
    throw new CodedError(
      "failedPrecondition",
      "Cannot check a KV store without its key (state.key), which is needed to verify a copy of the server's state",
    );
  }
  const store = await openKvStore({ path, keys });
  try {
    let count = 0;
    const { format, resources } = await store.load();
    for await (const piece of resources) count += piece.length;
    return { resources: count, stateFormat: format };
  } finally {
    await store.close();
    await Deno.remove(`${path}.lock`).catch(() => {});
  }
}
