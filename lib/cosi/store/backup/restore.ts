// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restores the server's state from a backup. The server must be stopped.
 *
 * All files are first copied to temporary names and verified. The replaced files are kept.
 *
 * @module
 */

import { linkSync, renameSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { writeAtomically } from "../../../base/atomic_write.ts";
import { CodedError } from "../../../base/errors.ts";
import { realPathOf } from "../real_path.ts";
import { readRestoreNotes, restoreMarkerOf } from "../restore_marker.ts";
import type { StateFiles } from "./back_up.ts";
import { checkDatabase, checkState, type KeyAccess } from "./check_state.ts";
import { describeFile, type Manifest, readManifest } from "./manifest.ts";

export interface RestoreOptions {
  readonly files: StateFiles;
  readonly keys: KeyAccess;
  /** The backup directory. */
  readonly directory: string;
  /** Lines for the server, which reads them from the marker at its next start. */
  readonly notes?: readonly string[];
}

/** The result of a restore. */
export interface Restored {
  readonly manifest: Manifest;
  /** The new paths of the files that were replaced. */
  readonly kept: readonly string[];
}

/** A temporary file that is ready to be renamed to its final path. */
interface Prepared {
  readonly path: string;
  readonly draft: string;
}

/** The suffixes of the auxiliary files that SQLite keeps next to a database. */
const SQLITE_SUFFIXES = ["-wal", "-shm", "-journal"];

/**
 * Restores a backup.
 *
 * @throws CodedError if the backup is damaged, is for another kind of store or has a different key,
 * or if the state is in use. Nothing has been changed in these cases.
 */
export async function restore({ keys, directory, ...options }: RestoreOptions): Promise<Restored> {
  const { kind, path, machineStore: machines, auditLog, caDirectory } = options.files;
  const files: StateFiles = {
    kind,
    path: realPathOf(path),
    machineStore: machines && realPathOf(machines),
    auditLog: auditLog && realPathOf(auditLog),
  };
  const manifest = await readManifest(directory);
  if (manifest.kind !== files.kind) {
    throw new CodedError(
      "invalidArgument",
      `Cannot restore "${directory}": the backup is of a "${manifest.kind}" state store, but state.kind ` +
        `is "${files.kind}"`,
    );
  }
  using _state = lockUnused(files.path);
  const prepared: Prepared[] = [];
  try {
    const target = await prepare(join(directory, manifest.state.name), files.path, prepared);
    await checkState(manifest.kind, target.draft, keys);
    for (const part of ["machineStore", "auditLog"] as const) {
      const [copy, place] = [manifest[part], files[part]];
      if (copy === undefined || place === undefined) continue;
      using _place = lockUnused(place);
      checkDatabase((await prepare(join(directory, copy.name), place, prepared)).draft);
    }
    if (caDirectory !== undefined) await prepareCa(directory, manifest, caDirectory, prepared);
    // Before the swap: a restored state must never start without its marker.
    await writeMarker(files.path, manifest, options.notes ?? []);
    const suffix = `.replaced-${new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
    // The state file is swapped last, so a server sees either the old state or the complete new
    // one.
    return { manifest, kept: prepared.toReversed().flatMap((file) => swap(file, suffix)) };
  } finally {
    for (const { draft } of prepared) await Deno.remove(draft).catch(() => {});
  }
}

async function writeMarker(path: string, { createdAt }: Manifest, notes: readonly string[]) {
  const marker = restoreMarkerOf(path);
  const lines = [createdAt, ...readRestoreNotes(path), ...notes];
  await writeAtomically(marker, async (_file, draft) => {
    await Deno.writeTextFile(draft, `${lines.join("\n")}\n`);
    await giveToOwner({ path, draft });
  });
}

/** Stages the CA files of the backup. Skips a file that already has the backup's content. */
async function prepareCa(
  backup: string,
  { caCertificate, caKey }: Manifest,
  directory: string,
  prepared: Prepared[],
): Promise<void> {
  if (caCertificate === undefined || caKey === undefined) return;
  if (statSync(directory, { throwIfNoEntry: false }) === undefined) {
    await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
    const [own, { uid, gid }] = [statSync(directory), statSync(dirname(directory))];
    if (own.uid !== uid || own.gid !== gid) await Deno.chown(directory, uid, gid);
  }
  for (const [name, file] of [["ca.pem", caCertificate], ["ca.key", caKey]] as const) {
    const present = await describeFile(directory, name).catch(() => undefined);
    if (present?.sha256 === file.sha256) continue;
    await prepare(join(backup, file.name), join(directory, name), prepared);
  }
}

async function prepare(source: string, path: string, prepared: Prepared[]): Promise<Prepared> {
  const file = { path, draft: `${path}.restoring` };
  prepared.push(file);
  try {
    for (const companion of ["", ...SQLITE_SUFFIXES]) {
      await Deno.remove(file.draft + companion).catch(() => {});
    }
    await Deno.copyFile(source, file.draft);
    await Deno.chmod(file.draft, 0o600);
    await giveToOwner(file);
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot restore a file of the state backup to "${path}"`,
      { cause },
    );
  }
  return file;
}

/** Gives the file to the server's user, because the restore may run as root. */
async function giveToOwner({ path, draft }: Prepared): Promise<void> {
  const { uid, gid } = statSync(path, { throwIfNoEntry: false }) ?? statSync(dirname(path));
  const own = statSync(draft);
  if (own.uid !== uid || own.gid !== gid) await Deno.chown(draft, uid, gid);
}

/** Renames a file to its final path. Returns the new path of the replaced file, if any. */
function swap({ path, draft }: Prepared, suffix: string): string[] {
  const kept = `${path}${suffix}`;
  const hasOld = statSync(path, { throwIfNoEntry: false }) !== undefined;
  // Only a damaged file still has these. SQLite would apply them to the new file.
  for (const companion of SQLITE_SUFFIXES) {
    if (statSync(path + companion, { throwIfNoEntry: false }) !== undefined) {
      renameSync(path + companion, kept + companion);
    }
  }
  if (hasOld) keepOld(path, kept);
  renameSync(draft, path);
  return hasOld ? [kept] : [];
}

/** Hard-links the old file, so that its path always exists. */
function keepOld(path: string, kept: string): void {
  try {
    linkSync(path, kept);
  } catch {
    // The file system does not support hard links.
    renameSync(path, kept);
  }
}

/**
 * Locks a SQLite file against servers and checkpoints its write-ahead log. A damaged file is
 * skipped, because the restore replaces it.
 *
 * @throws CodedError `failedPrecondition` while another process has it open.
 */
function lockUnused(path: string): Disposable {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return { [Symbol.dispose]() {} };
  const database = new DatabaseSync(path);
  try {
    // The transaction is the lock, until the file is closed.
    database.exec("PRAGMA journal_mode = DELETE; BEGIN EXCLUSIVE");
  } catch (cause) {
    database.close();
    if (/locked|busy/i.test(String(cause))) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot restore to "${path}": a server is using the file; stop the server first`,
        { cause },
      );
    }
    return { [Symbol.dispose]() {} };
  }
  return { [Symbol.dispose]: () => database.close() };
}
