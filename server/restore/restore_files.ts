// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restores the files of a server's host from a server backup: the configuration, the state keys, the
 * built-in CA and the files that the configuration names. A replaced file is always kept.
 *
 * @module
 */

import { existsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { identityToRecipient } from "age-encryption";
import { isSameBytes } from "../../lib/base/bytes.ts";
import { CodedError, ifExists } from "../../lib/base/errors.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { writeAtomicallySync } from "../../lib/base/atomic_write.ts";
import { apiDirectoryOf } from "../config/api_url.ts";
import { CA_FILES, hostFilesOf } from "../config/host_files.ts";
import type { Config } from "../config/parse_config.ts";
import type { BackupHead } from "./backup_content.ts";

/** A file to write. */
export interface PlannedFile {
  readonly path: string;
  readonly content: Uint8Array;
  /** Whether it replaces a file with other content. */
  readonly replaces: boolean;
  /** Only the service manager or the operator reads it, so it does not go to the server's user. */
  readonly isForRoot?: boolean;
}

/** The configuration that the restored server will run with. */
export interface Destination {
  readonly config: Config;
  readonly configPath: string;
  /** Whether `config` is that of the backup. Otherwise this host's files stay, except for the CA. */
  readonly isFromBackup: boolean;
}

/** Where a restore puts a state key. The owner must pass it on to a server that reads a variable. */
export function keyPathOf({ config, configPath }: Destination, index: number): string {
  const { file, credential } = [config.state.key, ...config.state.key.previous][index] ?? {};
  const name = credential ?? (index === 0 ? "state-key" : `state-key.previous-${index}`);
  return file ?? join(dirname(configPath), name);
}

/**
 * Lists the files to write. The configuration is last.
 *
 * A file that the configuration names is only created. One that exists may be a renewed certificate,
 * or belong to the whole host, as the system's CA bundle does.
 */
export function planFiles(head: BackupHead, destination: Destination): PlannedFile[] {
  const { config, configPath, isFromBackup: replaces } = destination;
  const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
  const named = hostFilesOf(config).flatMap(({ name, path }) => {
    const content = head.files.find((file) => file.name === name)?.content;
    return content ? [{ path, content, replaces: CA_FILES.includes(name) }] : [];
  });
  const keys = [config.state.key, ...config.state.key.previous].flatMap(({ file }, index) => {
    const key = head.stateKeys[index];
    if (key === undefined || file === undefined && !replaces) return [];
    const [path, content] = [keyPathOf(destination, index), encode(`${key.toBase64()}\n`)];
    return [{ path, content, replaces, isForRoot: file === undefined }];
  });
  const own = replaces ? [{ path: configPath, content: encode(head.configuration), replaces }] : [];
  return [...named, ...keys, ...own];
}

function stateFileOf({ state }: Config): string {
  return { sqlite: state.sqlite.path, kv: state.kv.path, etcd: "", memory: "" }[state.kind];
}

/**
 * A missing configuration file does not prove that the host is new: the owner may expect a copy in
 * another directory.
 *
 * @throws CodedError `failedPrecondition` if the backup's configuration leads to an existing state.
 */
export function refuseOtherServer({ config, configPath }: Destination): void {
  const path = stateFileOf(config);
  if (!existsSync(path)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot restore: the backup's configuration keeps the state in "${path}", which exists. To ` +
      `replace it, pass --replace-config. To restore to other paths, write "${configPath}" first`,
  );
}

/** A `batuta init` before the restore leaves a key behind that the owner may take for the real one. */
export async function warnOfStrayKey({ config, configPath }: Destination): Promise<string[]> {
  const path = join(dirname(configPath), "recovery.key");
  const text = await Promise.try(readKeyFile, path).catch(() => "");
  const own = await Promise.all(
    (text.match(/AGE-SECRET-KEY-[\w-]+/g) ?? []).map((key) =>
      identityToRecipient(key).catch(() => "")
    ),
  );
  const known = [...config.serverBackup.recoveryKeys, ...config.etcdBackup.recoveryKeys];
  if (own.length === 0 || own.some((key) => known.includes(key))) return [];
  return [
    `Warning: ${path} opens no backup of the restored server. Keep your earlier recovery key`,
  ];
}

/** The directories that a server expects to exist. */
function directoriesOf(config: Config): string[] {
  const files = [stateFileOf(config), config.machineStore.path, config.auditPath];
  const directories = files.filter((path) => path !== "" && path !== ":memory:").map(dirname);
  return [...directories, apiDirectoryOf(config)];
}

/**
 * The restore may run as root, for a server whose user owns the data directory. That user gets its
 * data, and may only read the other files.
 */
async function giveToServer(path: string, config: Config): Promise<void> {
  const directories = directoriesOf(config);
  const owner = statSync(directories[0] ?? path, { throwIfNoEntry: false });
  const own = statSync(path);
  if (owner === undefined || owner.uid === 0 || own.uid !== 0) return;
  const isData = directories.some((directory) => `${path}/`.startsWith(`${directory}/`));
  await Deno.chown(path, isData ? owner.uid : 0, owner.gid);
  if (!isData) await Deno.chmod(path, own.isDirectory() ? 0o750 : 0o640);
}

async function makeDirectory(path: string, config: Config): Promise<void> {
  if (existsSync(path)) return;
  await makeDirectory(dirname(path), config);
  await Deno.mkdir(path, { mode: 0o700 });
  await giveToServer(path, config);
}

async function write({ path, content, isForRoot }: PlannedFile, config: Config): Promise<void> {
  try {
    await makeDirectory(dirname(path), config);
    const old = statSync(path, { throwIfNoEntry: false });
    writeAtomicallySync([[path, content]]);
    if (old !== undefined) {
      const own = statSync(path);
      if (own.uid === 0) await Deno.chown(path, old.uid, old.gid);
      await Deno.chmod(path, old.mode & 0o777);
    } else if (!isForRoot) await giveToServer(path, config);
  } catch (cause) {
    throw new CodedError("failedPrecondition", `Cannot restore the file "${path}"`, { cause });
  }
}

/** Creates the directories and the files that are missing, and returns a line for each file. */
export async function createMissing(
  files: readonly PlannedFile[],
  config: Config,
): Promise<string[]> {
  for (const directory of directoriesOf(config)) {
    await makeDirectory(directory, config).catch((cause) => {
      const text = `Cannot create the directory "${directory}" of the configuration`;
      throw new CodedError("failedPrecondition", text, { cause });
    });
  }
  const lines: string[] = [];
  for (const file of files) {
    if (existsSync(file.path)) continue;
    await write(file, config);
    lines.push(`Created ${file.path}`);
  }
  return lines;
}

/** Returns a line for each file that differs. A replaced file keeps its owner and its mode. */
export async function replaceDiffering(
  files: readonly PlannedFile[],
  config: Config,
): Promise<string[]> {
  const suffix = `.replaced-${new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const lines: string[] = [];
  for (const file of files) {
    // A file that stays need not be readable for this command.
    const present = await ifExists(Deno.readFile(file.path)).catch((error) => {
      if (file.replaces) throw error;
    });
    if (present === undefined || isSameBytes(present, file.content)) continue;
    if (!file.replaces) {
      lines.push(`Kept ${file.path}, which differs from the backup's`);
      continue;
    }
    writeAtomicallySync([[file.path + suffix, present]]);
    await write(file, config);
    lines.push(`Replaced ${file.path}; the previous file is kept as ${file.path}${suffix}`);
  }
  return lines;
}
