// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Backs up the state file, the machine store, the audit log and the server's CA to a new directory.
 * The server may be running.
 *
 * The backup is written under a temporary name, verified and then renamed, so a backup with its
 * final name is always complete.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { CodedError, ifExists } from "../../../base/errors.ts";
import { checkDatabase, checkState, type KeyAccess } from "./check_state.ts";
import { copyOwnedDatabase, copySharedDatabase } from "./copy_database.ts";
import { createDraft, removeAbandonedDrafts } from "./draft.ts";
import {
  type BackupFile,
  describeFile,
  type FileStoreKind,
  type Manifest,
  writeManifest,
} from "./manifest.ts";

/** The files of a server. */
export interface StateFiles {
  readonly kind: FileStoreKind;
  readonly path: string;
  /** Events and kernel logs of machines; absent where none are kept. */
  readonly machineStore: string | undefined;
  readonly auditLog?: string | undefined;
  /** The directory with `ca.pem` and `ca.key`, the server's own CA. */
  readonly caDirectory?: string | undefined;
}

export interface BackupOptions {
  readonly files: StateFiles;
  readonly keys: KeyAccess;
  /** The backup directory to create. It must not exist yet. */
  readonly directory: string;
  /** The version of Batuta. */
  readonly version: string;
}

/** Creates a backup. A failed backup leaves no files behind. */
export async function backUp(options: BackupOptions): Promise<Manifest> {
  const { directory, files } = options;
  await requireState(files.path);
  if (await exists(directory)) {
    throw new CodedError(
      "alreadyExists",
      `Cannot back up to "${directory}": the path exists already; choose a new directory`,
    );
  }
  await removeAbandonedDrafts(directory);
  try {
    await Deno.mkdir(dirname(directory), { recursive: true, mode: 0o700 });
    using draft = await createDraft(directory);
    try {
      const manifest = await fill(draft.path, options);
      await draft.publish();
      return manifest;
    } catch (error) {
      await draft.discard();
      throw error;
    }
  } catch (cause) {
    if (cause instanceof CodedError) throw cause;
    throw new CodedError(
      "failedPrecondition",
      `Cannot back up the server's state to "${directory}"`,
      { cause },
    );
  }
}

async function fill(
  draft: string,
  { files: { kind, path, machineStore, auditLog, caDirectory }, keys, version }: BackupOptions,
): Promise<Manifest> {
  const createdAt = new Date().toISOString();
  const name = `state.${kind}`;
  const copy = join(draft, name);
  await (kind === "sqlite" ? copyOwnedDatabase : copySharedDatabase)(path, copy);
  const checked = await checkState(kind, copy, keys);
  const machines = await copyOptionalDatabase(machineStore, draft, "machines.sqlite");
  // Copied after the state, so that the audit log covers every change in the state.
  const audit = await copyOptionalDatabase(auditLog, draft, "audit.sqlite");
  const ca = await copyCa(caDirectory, draft);
  for await (const { name } of Deno.readDir(draft)) await restrictAndSync(join(draft, name));
  const manifest = await writeManifest(draft, {
    createdAt,
    version,
    kind,
    ...checked,
    state: await describeFile(draft, name),
    machineStore: machines,
    auditLog: audit,
    ...ca,
  });
  await restrictAndSync(draft);
  return manifest;
}

async function copyCa(
  directory: string | undefined,
  draft: string,
): Promise<Pick<Manifest, "caCertificate" | "caKey">> {
  if (directory === undefined) return {};
  const copy = async (name: string): Promise<BackupFile> => {
    await Deno.copyFile(join(directory, name), join(draft, name));
    return await describeFile(draft, name);
  };
  // Only a missing certificate means that there is no CA; one that cannot be read fails the backup.
  const caCertificate = await ifExists(copy("ca.pem"));
  return caCertificate === undefined ? {} : { caCertificate, caKey: await copy("ca.key") };
}

/** Copies a SQLite file that a server keeps beside its state, if it has one. */
async function copyOptionalDatabase(
  path: string | undefined,
  draft: string,
  name: string,
): Promise<BackupFile | undefined> {
  if (path === undefined || !await exists(path)) return undefined;
  await copySharedDatabase(path, join(draft, name));
  checkDatabase(join(draft, name));
  return await describeFile(draft, name);
}

/** Restricts a file or directory to its owner and syncs it to disk. */
async function restrictAndSync(path: string): Promise<void> {
  using file = await Deno.open(path);
  const { isDirectory } = await file.stat();
  await Deno.chmod(path, isDirectory ? 0o700 : 0o600);
  await file.sync();
}

async function exists(path: string): Promise<boolean> {
  return await Deno.lstat(path).then(() => true, () => false);
}

async function requireState(path: string): Promise<void> {
  if (await exists(path)) return;
  throw new CodedError("notFound", `Cannot back up: the state file "${path}" does not exist`);
}
