// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the resources of a server backup into the configured state store. @module */

import { join } from "node:path";
import { createState } from "../../lib/cosi/state/core.ts";
import { importState } from "../../lib/cosi/store/backup/import_state.ts";
import {
  describeFile,
  type FileStoreKind,
  writeManifest,
} from "../../lib/cosi/store/backup/manifest.ts";
import type { StateKeys } from "../../lib/cosi/store/codec.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import type { StoreTarget } from "../../lib/cosi/store/stopped.ts";
import type { OpenedBackup } from "./backup_source.ts";
import { beginRestoreChecks } from "./restore_checks.ts";

/** Fills an empty directory with what `batuta state backup` would have written. */
export async function writeBackupDirectory(
  { head, resources, createdMs }: OpenedBackup,
  kind: FileStoreKind,
  keys: StateKeys,
  directory: string,
): Promise<void> {
  const name = `state.${kind}`;
  await importState({ kind, path: join(directory, name) }, keys, resources, head.stateFormat);
  await writeManifest(directory, {
    createdAt: new Date(createdMs).toISOString(),
    version: head.version,
    kind,
    resources: resources.length,
    state: await describeFile(directory, name),
  });
}

/**
 * Restores into an empty etcd. The clusters are paused in the imported state itself, because the
 * server that starts first may be on another host.
 */
export async function restoreIntoEtcd(
  { head, resources }: OpenedBackup,
  target: StoreTarget,
  keys: StateKeys,
): Promise<void> {
  const state = createState({ store: openMemoryStore() }, resources);
  await beginRestoreChecks(state, Date.now());
  const paused = state.kinds().flatMap((kind) => state.snapshot(kind));
  await state.close();
  await importState(target, keys, paused, head.stateFormat);
}
