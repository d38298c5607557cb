// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds and opens a server backup in a bucket, a folder or a file, without a server. @module */

import { basename, dirname, resolve } from "node:path";
import { listBackups } from "../../adapters/backups/archive.ts";
import { readChunks } from "../../adapters/backups/chunks.ts";
import { openFolderStore } from "../../adapters/backups/folder_store.ts";
import { decryptBackup, type DecryptionKey } from "../../adapters/backups/format.ts";
import type { Bucket } from "../../adapters/backups/s3_client.ts";
import { openS3Store } from "../../adapters/backups/s3_store.ts";
import type { Store } from "../../adapters/backups/store.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { readFormat } from "../../lib/cosi/store/format.ts";
import { type BackupHead, backupKeyOf, decodeContent, SERVERS_FOLDER } from "./backup_content.ts";

/** A backup file that may be restored. */
export interface Candidate {
  /** Selects this file when given as the source. */
  readonly source: string;
  /** The source of the backup before it. */
  readonly previous: string | undefined;
  /** If this one is dated in the future and was not named: the newest source that is not. */
  readonly rival?: string | undefined;
  readonly store: Store;
  readonly path: string;
}

/** A backup that was decrypted and read completely. */
export interface OpenedBackup {
  readonly source: string;
  /** The host name of the server. */
  readonly host: string;
  readonly createdMs: number;
  readonly head: BackupHead;
  readonly resources: readonly RawResource[];
}

/** How far the clocks of two hosts may differ. */
const CLOCK_SKEW_MS = 10 * 60_000;

const SERVER_PATH = new RegExp(
  `^(.*?)(?:/${SERVERS_FOLDER}(?:/([0-9a-f]{16})(?:/([0-9A-F]{16}\\.snapshot))?)?)?/*$`,
  "s",
);

/** Whether a source names a bucket. */
export function isS3Source(source: string): boolean {
  return /^s3:\/\//i.test(source);
}

/**
 * Lists the newest backup of each server in a source, which is a backup location, the folder of one
 * server in it, or one file.
 */
export async function findServerBackups(
  source: string,
  s3: () => Omit<Bucket, "bucket">,
  signal: AbortSignal,
): Promise<Candidate[]> {
  if (isS3Source(source)) {
    const [, bucket = "", id, name] = SERVER_PATH.exec(source.slice("s3://".length)) ?? [];
    if (!/^\w[\w.-]+$/.test(bucket)) {
      const form = `s3://BUCKET or s3://BUCKET/${SERVERS_FOLDER}/ID/NAME.snapshot`;
      throw new CodedError("invalidArgument", `Cannot restore "${source}": write it as ${form}`);
    }
    return await findIn(openS3Store({ ...s3(), bucket }), `s3://${bucket}`, id, name, signal);
  }
  const path = resolve(source);
  const [, root = "", id, name] = SERVER_PATH.exec(path) ?? [];
  if (name === undefined && await Deno.stat(path).then(({ isFile }) => isFile, () => false)) {
    const store = openFolderStore(dirname(path));
    return [{ source, previous: undefined, store, path: basename(path) }];
  }
  const found = await findIn(openFolderStore(root), root, id, name, signal);
  // The backup location itself may be named like the folder inside it.
  return found.length > 0 || id !== undefined
    ? found
    : await findIn(openFolderStore(path), path, undefined, undefined, signal);
}

async function findIn(
  store: Store,
  prefix: string,
  id: string | undefined,
  name: string | undefined,
  signal: AbortSignal,
): Promise<Candidate[]> {
  const found: Candidate[] = [];
  for (const each of id === undefined ? await store.listFolders(SERVERS_FOLDER, signal) : [id]) {
    const folder = `${SERVERS_FOLDER}/${each}`;
    const all = await listBackups(store, folder, signal);
    const paths = all.map(({ name }) => `${folder}/${name}`);
    const past = all.findIndex(({ createdMs }) => createdMs <= Date.now() + CLOCK_SKEW_MS);
    const at = name === undefined ? 0 : paths.indexOf(`${folder}/${name}`);
    const [path, previous] = [paths[at], paths[at + 1]];
    if (path === undefined) continue;
    found.push({
      source: `${prefix}/${path}`,
      previous: previous && `${prefix}/${previous}`,
      rival: name === undefined && past > 0 ? `${prefix}/${paths[past]}` : undefined,
      store,
      path,
    });
  }
  return found;
}

/** The key in the text of a file: private recovery keys, or a state key. */
export function parseKeyFile(text: string, path: string): DecryptionKey {
  const identities = text.match(/AGE-SECRET-KEY-[\w-]+/g);
  if (identities !== null) return { identities };
  if (/^[A-Za-z0-9+/]{43}=?$/.test(text.trim())) {
    return { key: backupKeyOf(Uint8Array.fromBase64(text.trim())) };
  }
  throw new CodedError(
    "invalidArgument",
    `"${path}" has ${/\bage1/.test(text) ? "only the public half of a recovery key" : "no key"}: ` +
      "--key needs the line that begins with AGE-SECRET-KEY-, or a state key in base64",
  );
}

/**
 * Opens the only candidate that the keys decrypt. A damaged backup is never skipped silently.
 *
 * @throws CodedError if there is none or several, or if a newer release wrote it.
 */
export async function openServerBackup(
  candidates: readonly Candidate[],
  keys: readonly DecryptionKey[],
  signal: AbortSignal,
): Promise<OpenedBackup> {
  const opened: OpenedBackup[] = [];
  for (const candidate of candidates) {
    for (const key of keys) {
      const backup = await tryKey(candidate, key, signal);
      if (backup === undefined) continue;
      opened.push(backup);
      break;
    }
  }
  const [only] = opened;
  if (only === undefined) {
    throw new CodedError(
      "permissionDenied",
      `Cannot open ${candidates.map(({ source }) => source).join(" or ")}: the key is neither ` +
        "the state key nor one of the serverBackup.recoveryKeys that the server had at that time",
    );
  }
  if (opened.length > 1) {
    const lines = opened.map(({ source, host, createdMs }) =>
      `${source} (${host}, ${new Date(createdMs).toISOString()})`
    );
    const text = `The key opens the backups of several servers; name one of: ${lines.join(", ")}`;
    throw new CodedError("failedPrecondition", text);
  }
  const rival = candidates.find(({ source }) => source === only.source)?.rival;
  if (rival !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot tell which backup is the newest: ${only.source} is dated in the future, ${
        new Date(only.createdMs).toISOString()
      }. Name it if this host's clock is wrong, or else ${rival}`,
    );
  }
  readFormat(Uint8Array.of(only.head.stateFormat), `the backup ${only.source}`);
  return only;
}

async function tryKey(
  { source, previous, store, path }: Candidate,
  key: DecryptionKey,
  signal: AbortSignal,
): Promise<OpenedBackup | undefined> {
  await using file = readChunks(store.read(path, signal));
  try {
    const { header, snapshot } = await decryptBackup(file, key);
    if (header.content !== "server") {
      throw new CodedError("invalidArgument", "it is a backup of a cluster's etcd");
    }
    const resources: RawResource[] = [];
    const head = await decodeContent(snapshot, (resource) => resources.push(resource));
    return { source, host: header.cluster, createdMs: header.createdMs, head, resources };
  } catch (cause) {
    const code = codeOf(cause) ?? "unavailable";
    if (code === "permissionDenied") return undefined;
    const advice = code === "dataLoss" && previous ? ` (the backup before it is ${previous})` : "";
    throw new CodedError(code, `Cannot open the server backup ${source}${advice}`, { cause });
  }
}
