// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads Ansible inventories from disk, with their `host_vars` and `group_vars` folders. @module */

import { dirname, join } from "node:path";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import type { Warn } from "../../soulstack/hosts/host_settings.ts";
import { readIniInventory } from "../../soulstack/hosts/ini.ts";
import {
  ENCRYPTED,
  invalid,
  Inventory,
  type InventoryHost,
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

function readInventoryFile(inventory: Inventory, file: string): void {
  const text = readText(file);
  if (text.startsWith("#!")) throw invalid(`"${file}" is a script: ${EXPORT_ADVICE}`);
  if (text.startsWith(ENCRYPTED)) throw invalid(`"${file}" is encrypted: ${EXPORT_ADVICE}`);
  const first = text.split(/[\r\n]/).map((line) => line.trim()).find((line) => /^[^#;]/.test(line));
  const isYaml = YAML_NAME.test(file) || !file.endsWith(".ini") && YAML_LINE.test(first ?? "");
  (isYaml ? readYamlInventory : readIniInventory)(inventory, file, text);
}

function readVars(folder: string, name: string, warn: Warn): [string, ValueMap[string]][] {
  if (name.includes("/") || name.startsWith(".")) return [];
  const path = ["", ".yml", ".yaml", ".json"].map((end) => join(folder, name + end)).find(
    findEntry,
  );
  if (path === undefined) return [];
  return listFiles(path, (each) => YAML_NAME.test(each) || !each.includes(".")).flatMap((file) => {
    const text = readText(file);
    if (!text.startsWith(ENCRYPTED)) return Object.entries(parseVars(file, text));
    warn(`"${file}" is left out: Ansible Vault is not supported`);
    return [];
  });
}

/**
 * Reads inventory files and folders. A later source overrides the variables of an earlier one.
 *
 * @throws CodedError if a file is unreadable or invalid, or if there is no host.
 */
export function readInventory(
  sources: readonly string[],
  warn: Warn,
): { hosts: InventoryHost[]; groups: string[] } {
  const inventory = new Inventory();
  for (const file of sources.flatMap((path) => listFiles(path, (name) => !IGNORED.test(name)))) {
    readInventoryFile(inventory, file);
  }
  const roots = new Set(
    sources.filter((path) => path !== "-")
      .map((path) => findEntry(path)?.isDirectory ? path : dirname(path)),
  );
  const folders = (kind: string) => [...roots].map((root) => join(root, kind)).filter(findEntry);
  const found = { host_vars: folders("host_vars"), group_vars: folders("group_vars") };
  const hosts = inventory.resolve((kind, name) =>
    Object.fromEntries(found[kind].flatMap((folder) => readVars(folder, name, warn)))
  );
  if (hosts.length === 0) throw invalid(`The inventory "${sources.join('", "')}" has no hosts`);
  return { hosts, groups: inventory.groupNames };
}
