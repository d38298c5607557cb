// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads Ansible inventories from disk, with their `host_vars` and `group_vars` folders. @module */

import { dirname, join, resolve } from "node:path";
import type { Decrypt, RoleInventory } from "../../soulstack/destiny/modules/ansible_inventory.ts";
import { textsOf } from "../../soulstack/destiny/value.ts";
import type { Warn } from "../../soulstack/hosts/host_settings.ts";
import { readIniInventory } from "../../soulstack/hosts/ini.ts";
import {
  atLine,
  ENCRYPTED,
  invalid,
  Inventory,
  type InventoryHost,
  type ReadVars,
  type Variable,
} from "../../soulstack/hosts/inventory.ts";
import { EXPORT_ADVICE, parseVars, readYamlInventory } from "../../soulstack/hosts/yaml.ts";
import { isStandardInput, readText } from "../input_file.ts";
import { findEntry } from "./folders.ts";

const MAX_DEPTH = 16;
const YAML_NAME = /\.(?:ya?ml|json)$/;
/** The start of a YAML inventory, for a file whose name does not tell the format. */
const YAML_LINE = /^(?:---|\{|[^\s[]+:(?:\s|$))/;
/** The entries of an inventory folder that Ansible ignores. */
const IGNORED =
  /^(?:host_vars|group_vars|vars_plugins)$|\.(?:pyc|pyo|swp|bak|rpm|md|txt|rst|orig|cfg|retry)$/;

/** Returns the path itself, or the accepted files below a folder, sorted. */
function listFiles(
  path: string,
  accepts: (name: string) => boolean,
  depth = 0,
): string[] {
  if (isStandardInput(path)) return ["-"];
  if (!findEntry(path)?.isDirectory) return [path];
  if (depth > MAX_DEPTH) throw invalid(`"${path}" is nested too deeply: remove the circular link`);
  return Array.from(Deno.readDirSync(path), ({ name }) => name).sort()
    .filter((name) => !/^\.|~$/.test(name) && accepts(name))
    .flatMap((name) => listFiles(join(path, name), accepts, depth + 1));
}

function readInventoryFile(inventory: Inventory, file: string, decrypt: Decrypt | undefined): void {
  const text = readText(file);
  if (text.startsWith("#!")) throw invalid(`"${file}" is a script: ${EXPORT_ADVICE}`);
  if (text.startsWith(ENCRYPTED)) throw invalid(`"${file}" is encrypted: ${EXPORT_ADVICE}`);
  const first = text.split(/[\r\n]/).map((line) => line.trim()).find((line) => /^[^#;]/.test(line));
  const isYaml = YAML_NAME.test(file) || !file.endsWith(".ini") && YAML_LINE.test(first ?? "");
  if (isYaml) readYamlInventory(inventory, file, text, decrypt);
  else readIniInventory(inventory, file, text);
}

function readEncryptedVars(file: string, text: string, decrypt: Decrypt): [string, Variable][] {
  let plain: string;
  try {
    plain = new TextDecoder().decode(decrypt(text));
  } catch (error) {
    throw atLine(file, 1, error);
  }
  return [...parseVars(file, plain, decrypt)]
    .map(([key, variable]) => [key, { ...variable, secrets: textsOf(variable.value) }]);
}

function readVars(
  folder: string,
  name: string,
  warn: Warn,
  decrypt: Decrypt | undefined,
): ReturnType<ReadVars> {
  const path = name.includes("/") || name.startsWith(".")
    ? undefined
    : ["", ".yml", ".yaml", ".json"].map((end) => join(folder, name + end)).find(findEntry);
  const files = path ? listFiles(path, (each) => YAML_NAME.test(each) || !each.includes(".")) : [];
  const unreadFiles: string[] = [];
  const entries = files.flatMap((file) => {
    const text = readText(file);
    if (!text.startsWith(ENCRYPTED)) return [...parseVars(file, text, decrypt)];
    if (decrypt) return readEncryptedVars(file, text, decrypt);
    warn(`"${file}" is left out, because Ansible Vault has encrypted it`);
    unreadFiles.push(file);
    return [];
  });
  return { variables: new Map(entries), unreadFiles };
}

export interface ReadInventory {
  readonly hosts: InventoryHost[];
  readonly groups: string[];
  readonly forRoles: RoleInventory;
}

export interface InventoryOptions {
  readonly decrypt?: Decrypt | undefined;
  /** The folder that stands for that of a playbook, whose variables override the others. */
  readonly projectFolder?: string | undefined;
}

export function resolveInventory(
  inventory: Inventory,
  folders: readonly ReadVars[] = [],
): ReadInventory {
  const hosts = inventory.resolve(folders);
  return {
    hosts,
    groups: inventory.groupNames,
    forRoles: {
      hosts: new Map(hosts.map(({ name, written }) => [name, written])),
      groups: inventory.groups,
    },
  };
}

/**
 * Reads inventory files and folders. A later source overrides the variables of an earlier one.
 *
 * @throws CodedError if a file is unreadable or invalid, or if there is no host.
 */
export function readInventory(
  sources: readonly string[],
  warn: Warn,
  { decrypt, projectFolder }: InventoryOptions = {},
): ReadInventory {
  const inventory = new Inventory();
  const sourceFiles = new Map<string, string>();
  for (const file of sources.flatMap((path) => listFiles(path, (name) => !IGNORED.test(name)))) {
    const known = inventory.hostNames.length;
    readInventoryFile(inventory, file, decrypt);
    if (isStandardInput(file)) continue;
    for (const name of inventory.hostNames.slice(known)) sourceFiles.set(name, resolve(file));
  }
  const roots = sources.filter((path) => path !== "-")
    .map((path) => findEntry(path)?.isDirectory ? path : dirname(path));
  const distinct = new Map([...roots, projectFolder ?? []].flat().map((e) => [resolve(e), e]));
  const folders = [...distinct.values()]
    .filter((root) => ["host_vars", "group_vars"].some((kind) => findEntry(join(root, kind))))
    .map((root): ReadVars => (kind, name) => readVars(join(root, kind), name, warn, decrypt));
  const read = resolveInventory(inventory, folders);
  if (read.hosts.length === 0) {
    throw invalid(`The inventory "${sources.join('", "')}" has no hosts`);
  }
  return { ...read, forRoles: { ...read.forRoles, sourceFiles } };
}
