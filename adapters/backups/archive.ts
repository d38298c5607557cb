// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Saves, lists and reads the backups of all clusters and of the server in one backup location. Each
 * backup is encrypted, and counts as saved only after it was read back and verified.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import { type BorrowedChunks, type Chunks, free, readChunks } from "./chunks.ts";
import { openFolderStore } from "./folder_store.ts";
import { type Backup, type BackupHeader, decryptBackup, openBackup, sealBackup } from "./format.ts";
import { requireSpace, RESERVES, whileSpaceLasts } from "./free_space.ts";
import type { Bucket, S3Addressing } from "./s3_client.ts";
import { openS3Store } from "./s3_store.ts";
import type { Store, StoredFile } from "./store.ts";

/** A backup file in a backup location. */
export interface StoredBackup extends StoredFile {
  readonly createdMs: number;
  /** It has the data that a restore replaced, which may be damaged. */
  readonly isSafetyCopy?: boolean;
}

/** The UUID and backup encryption key of a cluster. */
export interface ClusterBackupKey {
  readonly uuid: string;
  readonly key: Uint8Array;
}

/** The content and metadata of a backup that is about to be saved. */
export interface NewBackup
  extends Omit<Backup, "header">, Pick<BackupHeader, "content" | "cluster" | "versions"> {
  /** Checks the decrypted content of the stored file. It must read to the end. */
  readonly check?: (content: Chunks) => Promise<unknown>;
  /** A scheduled backup fails rather than use the last free space of a disk. */
  readonly isScheduled?: boolean;
  readonly isSafetyCopy?: boolean;
}

/** Backups, newest first. With an `error`, those of a location are missing. */
export interface Listing {
  readonly backups: readonly StoredBackup[];
  readonly error: string;
}

/** The backups in one backup location. */
export interface Archive extends Pick<Store, "kind" | "place"> {
  /** Throws if the backup location is not usable. */
  check(signal: AbortSignal): Promise<void>;
  /** Like `check`, but also writes and deletes a small file in an S3 bucket. */
  probe(signal: AbortSignal): Promise<void>;
  /** Lists a cluster's backups, newest first. Other files are ignored. */
  list(uuid: string, signal: AbortSignal): Promise<StoredBackup[]>;
  /** Like `list`, but with the folder that a bucket has replaced. `read` and `verify` look there too. */
  listRestorable(uuid: string, signal: AbortSignal): Promise<Listing>;
  /** Resolves after the stored backup was read back and verified. */
  save(
    owner: ClusterBackupKey,
    backup: NewBackup,
    signal: AbortSignal,
  ): Promise<Omit<StoredBackup, "sizeBytes">>;
  /** Reads a whole backup, and throws if it is incomplete or corrupt. */
  verify(owner: ClusterBackupKey, name: string, signal: AbortSignal): Promise<BackupHeader>;
  /** Streams the decrypted etcd snapshot of a backup. */
  read(owner: ClusterBackupKey, name: string, signal: AbortSignal): Chunks;
  remove(uuid: string, name: string, signal: AbortSignal): Promise<void>;
}

/**
 * Returns the archive in the given bucket, or else in the configured directory; `undefined` if
 * there is neither.
 */
export type FindArchive = (bucket: Bucket | undefined) => Archive | undefined;

export interface ArchiveOptions {
  readonly clock: Clock;
  readonly folder?: string | undefined;
  readonly s3Addressing?: S3Addressing | undefined;
  readonly recoveryKeys: readonly string[];
  /** Bandwidth limit for all backups together; restores are not limited. */
  readonly bytesPerSecond?: number | undefined;
}

/**
 * A backup name is the negated timestamp, so an alphabetical listing has the newest backup first.
 */
const NAME = /^(F{7}[0-9A-F]{9})\.snapshot$/;

/**
 * A file with this suffix after a backup's name marks a safety copy. A listing shows it without a
 * read, and it outlives the cluster and the server's state.
 */
const COPY_MARK = ".safety-copy";

/** Talos sends a snapshot in messages of 1 KiB. They are joined, because each chunk costs CPU. */
const BLOCK_BYTES = 128 * 1024;

/** The file name of a backup that was created at the given time. */
export function nameOfBackup(createdMs: number): string {
  return `${
    (2n ** 64n - BigInt(Math.floor(createdMs / 1000))).toString(16).toUpperCase()
  }.snapshot`;
}

/** Creates the function that opens the server's backup location. */
export function createArchives(options: ArchiveOptions): FindArchive {
  const { folder, s3Addressing: addressing } = options;
  const limits = createLimits(options);
  const open = (store: Store): Archive => openArchive(store, options, limits);
  const local = folder === undefined ? undefined : open(openFolderStore(folder));
  return (bucket) => {
    const remote = bucket && open(openS3Store({ ...bucket, addressing }));
    return remote && local ? withEarlier(remote, local) : remote ?? local;
  };
}

/** Looks in the folder first, so that its backups can be read while the bucket is down. */
function withEarlier(archive: Archive, earlier: Archive): Archive {
  const holderOf = async (uuid: string, name: string, signal: AbortSignal): Promise<Archive> => {
    const listed = await earlier.list(uuid, signal).catch(() => []);
    return listed.some((backup) => backup.name === name) ? earlier : archive;
  };
  return {
    ...archive,
    listRestorable: (uuid, signal) => listAll([archive, earlier], uuid, signal),
    verify: async (owner, name, signal) =>
      (await holderOf(owner.uuid, name, signal)).verify(owner, name, signal),
    async *read(owner, name, signal) {
      yield* (await holderOf(owner.uuid, name, signal)).read(owner, name, signal);
    },
  };
}

async function listAll(
  locations: readonly Pick<Archive, "list">[],
  uuid: string,
  signal: AbortSignal,
): Promise<Listing> {
  const errors: string[] = [];
  const lists = await Promise.all(
    locations.map((each) =>
      each.list(uuid, signal).catch((error) => void errors.push(formatError(error)))
    ),
  );
  const byName = new Map(lists.flatMap((list) => list ?? []).map((each) => [each.name, each]));
  const backups = [...byName.values()].sort((a, b) => b.createdMs - a.createdMs);
  return { backups, error: errors.join("; ") };
}

function createLimits(options: ArchiveOptions) {
  return { pace: createPace(options), withClusterLock: createKeyedLock() };
}

/** Opens the archive in one store. */
export function openArchive(
  store: Store,
  options: ArchiveOptions,
  { pace, withClusterLock } = createLimits(options),
): Archive {
  const list: Archive["list"] = (uuid, signal) => listBackups(store, uuid, signal);
  return {
    kind: store.kind,
    place: store.place,
    check: (signal) => check(store, signal),
    probe: (signal) => probe(store, signal),
    list,
    listRestorable: (uuid, signal) => listAll([{ list }], uuid, signal),
    save: (owner, backup, signal) => {
      // Concurrent backups of one cluster could get the same name, and delete each other's
      // partial uploads.
      const paced = { ...backup, snapshot: pace(backup.snapshot, signal) };
      return withClusterLock(owner.uuid, () => save(store, owner, paced, options, signal));
    },
    verify: (owner, name, signal) => drain(read(store, owner, name, signal)),
    read: (owner, name, signal) => read(store, owner, name, signal),
    remove: (uuid, name, signal) => store.remove(pathOf(uuid, name), signal),
  };
}

function pathOf(uuid: string, name: string): string {
  if (NAME.test(name)) return `${uuid}/${name}`;
  throw new CodedError("invalidArgument", `${JSON.stringify(name)} is not a valid backup name`);
}

function oneByte(): Chunks {
  return ReadableStream.from([Uint8Array.of(0)]);
}

async function check(store: Store, signal: AbortSignal): Promise<void> {
  // Only list: a versioned bucket would keep a copy of every test file.
  if (store.kind === "s3") return void await store.list("check", signal);
  await store.write(".check", oneByte(), signal);
  await store.remove(".check", signal);
}

async function probe(store: Store, signal: AbortSignal): Promise<void> {
  await check(store, signal);
  if (store.kind !== "s3") return;
  await store.write("check/probe", oneByte(), signal);
  // Backups also work with credentials that may not delete; the backup status then reports that old
  // backups cannot be removed.
  await store.remove("check/probe", signal).catch(() => {});
}

/** Lists the backups in a folder of a store, newest first. */
export async function listBackups(
  store: Store,
  uuid: string,
  signal: AbortSignal,
): Promise<StoredBackup[]> {
  return backupsAmong(await store.list(uuid, signal));
}

function backupsAmong(files: readonly StoredFile[]): StoredBackup[] {
  const marked = markedAmong(files);
  return files.flatMap((file) => {
    const digits = NAME.exec(file.name)?.[1];
    if (digits === undefined) return [];
    const createdMs = Number(2n ** 64n - BigInt(`0x${digits}`)) * 1000;
    return [{ ...file, createdMs, ...marked.has(file.name) && { isSafetyCopy: true } }];
  }).sort((a, b) => b.createdMs - a.createdMs);
}

/** The backup names that have the mark of a safety copy, with or without a backup. */
function markedAmong(files: readonly StoredFile[]): Set<string> {
  const marks = files.filter(({ name }) => name.endsWith(COPY_MARK));
  return new Set(
    marks.map(({ name }) => name.slice(0, -COPY_MARK.length)).filter((name) => NAME.test(name)),
  );
}

async function save(
  store: Store,
  owner: ClusterBackupKey,
  { content, cluster, versions, check, isScheduled, isSafetyCopy, ...payload }: NewBackup,
  { clock, recoveryKeys }: ArchiveOptions,
  signal: AbortSignal,
): ReturnType<Archive["save"]> {
  const { uuid, key } = owner;
  const files = await store.list(uuid, signal);
  const [stored, marked] = [backupsAmong(files), markedAmong(files)];
  const taken = stored.map(({ createdMs }) => createdMs);
  const nowMs = Math.floor(clock.nowMs() / 1000) * 1000;
  // Backups in quick succession get consecutive seconds. A much later one is from a wrong clock.
  let createdMs = Math.max(nowMs, (taken.find((ms) => ms < nowMs + 10_000) ?? 0) + 1000);
  while (taken.includes(createdMs) || marked.has(nameOfBackup(createdMs))) createdMs += 1000;
  const name = nameOfBackup(createdMs);
  // Some S3 implementations and credentials cannot clean up interrupted uploads, and the backup
  // does not depend on the cleanup.
  await store.sweep(uuid, signal).catch(() => {});
  for (const gone of marked.difference(new Set(stored.map(({ name }) => name)))) {
    await store.remove(pathOf(uuid, gone) + COPY_MARK, signal).catch(() => {});
  }
  // The mark comes first, so that no interruption leaves a copy without it.
  if (isSafetyCopy) {
    await store.write(
      pathOf(uuid, name) + COPY_MARK,
      oneByte(),
      signal,
    );
  }
  const header = { content, cluster, uuid, createdMs, versions };
  const reserve = isScheduled && RESERVES[content === "server" ? "server" : "etcd"];
  // The size of the last backup spares etcd a snapshot that would not fit.
  if (reserve) requireSpace(store, reserve, stored[0]?.sizeBytes ?? 0);
  const file = sealBackup({ header, ...payload }, key, recoveryKeys);
  const guarded = reserve ? whileSpaceLasts(store, reserve, file) : file;
  await store.write(pathOf(uuid, name), guarded, signal);
  try {
    await (check ?? drain)(read(store, owner, name, signal, decryptBackup));
  } catch (error) {
    await store.remove(pathOf(uuid, name), signal).catch(() => {});
    throw error;
  }
  return { name, createdMs };
}

/** Reads decrypted frames to their end. Each has a buffer of its own. */
async function drain(chunks: AsyncGenerator<Uint8Array, BackupHeader>): Promise<BackupHeader> {
  for (;;) {
    const { done, value } = await chunks.next();
    if (done) return value;
    free(value);
  }
}

async function* read(
  store: Store,
  owner: ClusterBackupKey,
  name: string,
  signal: AbortSignal,
  open = openBackup,
): AsyncGenerator<Uint8Array, BackupHeader> {
  const path = pathOf(owner.uuid, name);
  const file = readChunks(store.read(path, signal));
  try {
    const { header, snapshot } = await open(file, owner);
    const own = `${header.uuid}/${nameOfBackup(header.createdMs)}`;
    if (own !== path) {
      throw new CodedError(
        "dataLoss",
        `The etcd backup file is a renamed copy of backup ${own}: its path does not match the cluster and time in its header`,
      );
    }
    yield* snapshot;
    return header;
  } catch (cause) {
    throw new CodedError(codeOf(cause) ?? "unavailable", `Cannot read backup ${name}`, { cause });
  } finally {
    await file[Symbol.asyncDispose]();
  }
}

function createPace({ clock, bytesPerSecond = Infinity }: ArchiveOptions) {
  let freeAtMs = 0;
  return async function* (chunks: Chunks, signal: AbortSignal): BorrowedChunks {
    await using reader = readChunks(chunks);
    const buffer = new Uint8Array(BLOCK_BYTES);
    for (let chunk; (chunk = await reader.fill(buffer)).length > 0;) {
      const nowMs = performance.now();
      freeAtMs = Math.max(freeAtMs, nowMs) + chunk.length * 1000 / bytesPerSecond;
      // Sleep in steps of at least 50 ms: a timer per small chunk would lower the rate below the
      // limit.
      if (freeAtMs - nowMs > 50) await clock.sleep(freeAtMs - nowMs, signal);
      signal.throwIfAborted();
      yield chunk;
    }
  };
}
