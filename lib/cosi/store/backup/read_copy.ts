// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads as much as possible of a state file that may be damaged, without opening it. @module */

import { existsSync } from "node:fs";
import { formatError } from "../../../base/errors.ts";
import { RawResource } from "../../state/raw_resource.ts";
import { createCodec, type StateKeys } from "../codec.ts";
import { openKvStore } from "../kv/store.ts";
import { realPathOf } from "../real_path.ts";
import { SqliteFile } from "../sqlite/file.ts";
import type { FileStoreKind } from "./manifest.ts";

/** One record at a time, because a damaged record loses its whole batch. */
const PIECE = 1;

/**
 * Passes each resource of a temporary copy to `visit`.
 *
 * @returns Why not every resource was read; `undefined` if all were.
 */
export async function readStateCopy(
  { kind, path }: { readonly kind: FileStoreKind; readonly path: string },
  keys: StateKeys | undefined,
  visit: (resource: RawResource) => void,
): Promise<string | undefined> {
  if (!existsSync(path)) return "the file does not exist";
  const folder = await Deno.makeTempDir();
  try {
    const [source, copy] = [realPathOf(path), `${folder}/state`];
    for (const suffix of ["", "-wal"]) {
      if (existsSync(source + suffix)) await Deno.copyFile(source + suffix, copy + suffix);
    }
    await (kind === "sqlite" ? readSqlite : readKv)(copy, keys, visit);
    return undefined;
  } catch (error) {
    return formatError(error);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

type Visitor = (resource: RawResource) => void;

function readSqlite(path: string, keys: StateKeys | undefined, visit: Visitor): void {
  const file = new SqliteFile(path, createCodec(keys));
  try {
    for (let found; (found = file.nextResources(PIECE)).length > 0;) {
      for (const wire of found) visit(RawResource.fromWire(wire));
    }
    file.checkCounts();
  } finally {
    file.close();
  }
}

async function readKv(path: string, keys: StateKeys | undefined, visit: Visitor): Promise<void> {
  const store = await openKvStore({ path, keys });
  try {
    for await (const piece of (await store.load()).resources) piece.forEach(visit);
  } finally {
    await store.close();
  }
}
