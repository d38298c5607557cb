// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes a backup of the server: all stored resources, the configuration, the files that it names,
 * and the state keys.
 *
 * The resources come from memory, as of one moment. So the backup is consistent with any state
 * store, also one that refuses writes, reads no database, and needs no temporary file.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { create } from "@bufbuild/protobuf";
import type { Archive } from "../../../adapters/backups/archive.ts";
import type { Chunks } from "../../../adapters/backups/chunks.ts";
import { CodedError, ifExists } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { ServerBackupPart_FileSchema } from "../../../proto/gen/batuta/durability_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Config as ServerIdentity } from "../../../resources/link/join_config.ts";
import { apiHostOf } from "../../config/api_url.ts";
import { hostFilesOf } from "../../config/host_files.ts";
import type { Config } from "../../config/parse_config.ts";
import type { StateKeys } from "../../config/state_key.ts";
import {
  backupKeyOf,
  decodeContent,
  encodeContent,
  SERVERS_FOLDER,
} from "../../restore/backup_content.ts";

/** The server that is backed up. */
export interface BackupSubject {
  readonly config: Config;
  readonly keys: StateKeys;
  readonly state: Pick<StateCore, "kinds" | "peek" | "snapshot">;
  readonly stateFormat: number;
}

const EPHEMERAL = new Set(CATALOGUE.flatMap(({ type, ephemeral }) => ephemeral ? type : []));
/** Size of each file that a server backup includes. @limit Server */
const MAX_FILE_BYTES = 4 << 20;

/**
 * The folder of a server's backups, named after its WireGuard key. Servers that share a bucket, and
 * a new server at the address of a lost one, therefore never delete each other's backups.
 */
export function serverFolderOf(state: StateView): string {
  const key = listResources(state, ServerIdentity)[0]?.spec.publicKey ?? "";
  return `${SERVERS_FOLDER}/${createHash("sha256").update(key).digest("hex").slice(0, 16)}`;
}

/** Resolves after the stored file was decrypted and each of its resources was decoded. */
export async function saveServerBackup(
  subject: BackupSubject,
  archive: Archive,
  signal: AbortSignal,
  isScheduled = false,
): ReturnType<Archive["save"]> {
  const { config, keys, state } = subject;
  if (keys.current === undefined) {
    const text = "Cannot back up the server: a backup is always encrypted, so set state.key";
    throw new CodedError("failedPrecondition", text);
  }
  const owner = { uuid: serverFolderOf(state), key: backupKeyOf(keys.current.reveal()) };
  try {
    return await archive.save(owner, {
      content: "server",
      cluster: apiHostOf(config),
      versions: { talos: "", kubernetes: "", etcd: "" },
      secrets: {},
      snapshot: readContent(subject),
      check: (content) => decodeContent(content, () => {}),
      isScheduled,
    }, signal);
  } catch (cause) {
    throw new CodedError("unavailable", "Cannot back up the server", { cause });
  }
}

/** Runs after the backup has got its time, so it has every write from before that time. */
async function* readContent({ config, keys, state, stateFormat }: BackupSubject): Chunks {
  const files = await readHostFiles(config);
  const stateKeys = [keys.current, ...keys.previous].flatMap((key) => key ? [key.reveal()] : []);
  // No await between the kinds: they must be of one moment.
  const resources = state.kinds().filter(({ type }) => !EPHEMERAL.has(type))
    .flatMap((kind) => state.snapshot(kind));
  const configuration = config.text.reveal();
  yield* encodeContent(
    { version: VERSION, stateFormat, configuration, files, stateKeys },
    resources,
  );
}

async function readHostFiles(config: Config) {
  const files = [];
  for (const { name, path } of hostFilesOf(config)) {
    try {
      const found = await ifExists(Deno.stat(path));
      if (!found?.isFile) continue;
      if (found.size > MAX_FILE_BYTES) throw new Error(`it exceeds ${MAX_FILE_BYTES >> 20} MiB`);
      files.push(create(ServerBackupPart_FileSchema, { name, content: await Deno.readFile(path) }));
    } catch (error) {
      // A server runs without it, and its default path may belong to another user.
      if (name === "compression.dictionaryPath") continue;
      // The path of a key is a secret, because it may be the key by mistake.
      const why = error instanceof Error ? error.message.replaceAll(path, "…") : "";
      throw new CodedError("failedPrecondition", `Cannot read the file of ${name}: ${why}`);
    }
  }
  return files;
}

/** Whether a backup location would be lost together with the disk that has the state. */
export async function isOnStateDisk({ state }: Config, { kind, place }: Archive): Promise<boolean> {
  const directory = {
    sqlite: dirname(state.sqlite.path),
    kv: state.kv.path && dirname(state.kv.path),
    etcd: state.etcd.child.dataDirectory,
    memory: undefined,
  }[state.kind];
  if (kind !== "local" || !directory) return false;
  const deviceOf = (path: string) => Deno.stat(path).then(({ dev }) => dev, () => NaN);
  return await deviceOf(place) === await deviceOf(directory);
}
