// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes a copy of an old state for `batuta state changes`. @module */

import { openState } from "../../lib/cosi/state/core.ts";
import type { StateKeys } from "../../lib/cosi/store/codec.ts";
import { describeRemovals } from "./named_removals.ts";
import { describeNewDefaults } from "./new_defaults.ts";
import type { Config } from "../config/parse_config.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import type { FileStoreKind } from "../../lib/cosi/store/backup/manifest.ts";

/** The machine removals that an upgrade continues, or asks about, and what else it holds. */
export async function readPending(
  { kind, path }: { readonly kind: FileStoreKind; readonly path: string },
  keys: StateKeys | undefined,
  config: Config,
): Promise<string[]> {
  const open = kind === "sqlite" ? openSqliteStore : openKvStore;
  const state = await openState({ store: await open({ path, keys }) });
  try {
    return [...describeRemovals(state), ...describeNewDefaults(state, config)];
  } finally {
    await state.close();
  }
}
