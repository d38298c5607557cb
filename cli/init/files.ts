// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the files and directories of a new server. An existing key is never replaced. @module */

import { lchownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { decodeLeniently } from "../../lib/base/text_encoding.ts";
import { createRecoveryKey } from "../backup.ts";
import { renderSchema } from "../schema.ts";
import { type RecoveryKeys, renderConfig } from "./config_text.ts";
import { type Layout, SCHEMA_FILE } from "./layout.ts";
import type { Settings } from "./settings.ts";

/** The template from which the Debian package makes its first configuration. */
const PACKAGED_CONFIG = "/usr/share/batuta/batuta.yaml";

function readIfPresent(path: string): string | undefined {
  try {
    return decodeLeniently(Deno.readFileSync(path));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

function exists(path: string): boolean {
  try {
    return Deno.lstatSync(path) !== undefined;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

function isPackagedConfig(text: string): boolean {
  const address = /advertisedEndpoint: (\S+):50180/.exec(text)?.[1] ?? "";
  return readIfPresent(PACKAGED_CONFIG)?.replaceAll("@ADDRESS@", address) === text;
}

/**
 * Refuses to replace the configuration of a server that is already set up, unless forced.
 *
 * @throws CodedError `failedPrecondition`.
 */
export function requireNewServer(layout: Layout, isForced: boolean): void {
  const state = join(layout.data, "state.sqlite");
  if (exists(state) && !exists(layout.stateKey)) {
    throw new CodedError(
      "failedPrecondition",
      `The state "${state}" exists, but its key "${layout.stateKey}" does not. A new key cannot read that state: restore the key first`,
    );
  }
  const present = readIfPresent(layout.config);
  if (isForced || present === undefined || isPackagedConfig(present) && !exists(state)) return;
  throw new CodedError(
    "failedPrecondition",
    `"${layout.config}" already exists. Edit it, or pass --force to replace it; the keys and the state are kept`,
  );
}

/** Creates a file and flushes it to disk. Fails if the file exists. */
function createFile(path: string, text: string, mode: number): void {
  writeFileSync(path, text, { flag: "wx", mode, flush: true });
  Deno.chmodSync(path, mode);
}

/** Searches the text, because `--force` must also replace a configuration that is invalid. */
function recoveryKeysIn(config: string): RecoveryKeys {
  const text = config.replace(/#.*/g, "");
  const section = /(?:^|\n)serverBackup:.*(?:\r?\n(?!\S).*)*/.exec(text)?.[0] ?? "";
  const keysOf = (part: string) => [...new Set(part.match(/\bage1[a-z0-9]{58,}/g))];
  return { etcd: keysOf(text), server: keysOf(section) };
}

/** The public halves of the keys in the recovery key file. */
async function readStoredKeys(layout: Layout): Promise<string[]> {
  const { identityToRecipient } = await import("age-encryption");
  const stored = readIfPresent(layout.recoveryKey);
  const identities = stored?.match(/AGE-SECRET-KEY-[\w-]+/g) ?? [];
  if (stored !== undefined && identities.length === 0) {
    const message = `"${layout.recoveryKey}" contains no age key; move the file away`;
    throw new CodedError("failedPrecondition", message);
  }
  return await Promise.all([...new Set(identities)].map(identityToRecipient));
}

/** A mistyped key would otherwise fail only at the first backup. */
async function requireValidKey(key: string): Promise<void> {
  const { Encrypter } = await import("age-encryption");
  try {
    new Encrypter().addRecipient(key);
  } catch {
    throw new CodedError(
      "invalidArgument",
      `--recovery-key "${key}" is not a valid age key: copy it again`,
    );
  }
}

/**
 * The public recovery keys to configure, and the content of a new key file if one is needed. A
 * server backup has the secrets of all clusters, so a key of etcd backups gets no access to it.
 */
async function chooseRecoveryKeys(layout: Layout, oldConfig: string, given: string | undefined) {
  // The private half of a configured key has usually been moved to another host.
  const { etcd, server } = recoveryKeysIn(oldConfig);
  const added = (await readStoredKeys(layout)).filter((key) => !etcd.includes(key));
  const keys = { etcd: [...etcd, ...added], server: [...server, ...added] };
  if (given !== undefined) {
    await requireValidKey(given);
    for (const list of [keys.etcd, keys.server]) if (!list.includes(given)) list.push(given);
  }
  if (keys.etcd.length > 0) return { keys, text: undefined };
  const { publicKey, text } = await createRecoveryKey();
  return { keys: { etcd: [publicKey], server: [publicKey] }, text };
}

/** The file on this host whose key opens the server's backups; absent if it was moved away. */
export async function findKeyToKeep(layout: Layout): Promise<string | undefined> {
  const { server } = recoveryKeysIn(readIfPresent(layout.config) ?? "");
  if (server.length === 0) return layout.stateKey;
  const stored = await readStoredKeys(layout);
  return stored.some((key) => server.includes(key)) ? layout.recoveryKey : undefined;
}

function joinUrlIn(config: string): string | undefined {
  return /^machineApiAdvertisedUrl:\s*["']?([^\s"']+)/m.exec(config)?.[1];
}

/** A server with a state keeps its scheme, because its machines could not join with another. */
function joinSchemeOf(oldConfig: string, layout: Layout): string | undefined {
  if (!exists(join(layout.data, "state.sqlite"))) return undefined;
  return /^\w+:\/\//.exec(joinUrlIn(oldConfig) ?? "")?.[0] ?? "";
}

/** Machines keep the join URL of their image. */
function requireSameJoinUrl(oldConfig: string, newConfig: string, layout: Layout): void {
  const [before, after] = [oldConfig, newConfig].map(joinUrlIn);
  if (before === undefined || before === after) return;
  if (!exists(join(layout.data, "state.sqlite"))) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot replace ${layout.config}: machines that have joined use ${before}, and would not find ` +
      `the server at ${after}. Edit the file instead, or move it away if no machine has joined`,
  );
}

/**
 * Writes everything, and returns a line for each file. Invalid settings write nothing.
 *
 * @throws CodedError `invalidArgument` if the settings make an invalid configuration.
 */
export async function writeServerFiles(settings: Settings, layout: Layout): Promise<string[]> {
  const { parseConfig } = await import("../../server/config/parse_config.ts");
  const oldConfig = readIfPresent(layout.config);
  const recovery = await chooseRecoveryKeys(layout, oldConfig ?? "", settings.recoveryKey);
  const text = renderConfig(settings, layout, recovery.keys, joinSchemeOf(oldConfig ?? "", layout));
  parseConfig(text);
  requireSameJoinUrl(oldConfig ?? "", text, layout);
  Deno.mkdirSync(layout.directory, { recursive: true, mode: layout.isSystem ? 0o755 : 0o700 });
  Deno.mkdirSync(layout.data, { recursive: true, mode: 0o700 });
  if (!exists(layout.backups)) {
    Deno.mkdirSync(layout.backups, { mode: 0o700 });
    // Root runs this command for a server whose user owns the data directory.
    const { uid, gid } = Deno.statSync(layout.data);
    if (Deno.lstatSync(layout.backups).uid === 0) lchownSync(layout.backups, uid ?? 0, gid ?? 0);
  }
  const hasKey = exists(layout.stateKey);
  if (!hasKey) {
    const key = crypto.getRandomValues(new Uint8Array(32)).toBase64();
    createFile(layout.stateKey, `${key}\n`, 0o600);
  }
  const lines = [`${hasKey ? "Kept" : "Created"} the state key ${layout.stateKey}`];
  if (settings.recoveryKey !== undefined) {
    lines.push(`Added the recovery key ${settings.recoveryKey}`);
  } else if (recovery.text === undefined) lines.push("Kept the recovery key");
  else {
    createFile(layout.recoveryKey, `${recovery.text}\n`, 0o600);
    lines.push(`Created the recovery key ${layout.recoveryKey}`);
  }
  if (oldConfig !== undefined) {
    let copy = `${layout.config}.bak`;
    for (let count = 2; exists(copy); count++) copy = `${layout.config}.bak${count}`;
    Deno.renameSync(layout.config, copy);
    lines.push(`Moved the previous configuration to ${copy}`);
  }
  createFile(layout.config, text, layout.isSystem ? 0o644 : 0o600);
  lines.push(`Created the configuration ${layout.config}`);
  if (recovery.keys.server.length === 0) {
    lines.push(
      "Warning: the recovery keys open only etcd backups, as before. " +
        "If their owners may read the secrets of all clusters, add them to serverBackup.recoveryKeys",
    );
  }
  const schema = join(layout.directory, SCHEMA_FILE);
  if (exists(schema)) Deno.removeSync(schema);
  createFile(schema, await renderSchema("server"), 0o644);
  return lines;
}
