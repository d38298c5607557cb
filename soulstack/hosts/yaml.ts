// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses Ansible's YAML files: inventories, and the files in `host_vars` and `group_vars`. Ansible
 * reads YAML 1.1, in which `yes` is true and `0644` is octal.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Value, ValueMap } from "../../lib/lang/template/values.ts";
import {
  type MapEntry,
  type ScalarNode,
  StepBudget,
  type YamlNode,
  type YamlText,
} from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { resolveScalar } from "../../lib/lang/yaml/resolve.ts";
import { atLine, ENCRYPTED, invalid, type Inventory } from "./inventory.ts";

const MAX_DEPTH = 200;
const TRUE = /^(?:[Yy]es|YES|[Oo]n|ON)$/;
const FALSE = /^(?:[Nn]o|NO|[Oo]ff|OFF)$/;
/** Numbers in YAML 1.2 that are text in YAML 1.1, such as `1e3`, `08` and `0o7`. */
const NO_NUMBER = /^[-+]?(?:\d+[eE].*|[\d.]+[eE]\d+|0\d*[89]\d*|0[oO].*)$|^[-+]\.\d/;

function scalarOf(node: ScalarNode): Value {
  const { tag, text, isPlain } = node;
  if (tag === "!vault") return ENCRYPTED;
  if (tag === "!unsafe") return text;
  if (isPlain && tag === undefined) {
    if (TRUE.test(text) || FALSE.test(text)) return TRUE.test(text);
    if (NO_NUMBER.test(text)) return text;
  }
  const resolved = resolveScalar(node);
  if (resolved.type === "null") return null;
  return resolved.type === "str" || resolved.type === "timestamp" ? text : resolved.value;
}

class YamlFile {
  readonly root: YamlNode | undefined;
  readonly #yaml: YamlText;
  readonly #budget: StepBudget;

  constructor(readonly file: string, text: string) {
    try {
      this.#yaml = parseYaml(text.replace(/\r\n?/g, "\n"));
    } catch (error) {
      const { line = 1, reason } = error instanceof CodedError ? error.details : {};
      throw atLine(file, Number(line), reason ? invalid(`Cannot read YAML: ${reason}`) : error);
    }
    this.#budget = new StepBudget(this.#yaml);
    const [first, second] = this.#yaml.roots;
    if (second) this.refuse(second.start, 'A file holds one document: remove this "---"');
    this.root = first?.node;
  }

  refuse(offset: number, message: string): never {
    throw this.locate(offset, invalid(message));
  }

  locate(offset: number, error: unknown): unknown {
    return atLine(this.file, this.#yaml.position(offset).line, error);
  }

  /** Returns the entries of a map. A missing value is an empty map. */
  entriesOf(node: YamlNode | undefined, subject: string, depth: number): readonly MapEntry[] {
    if (node === undefined) return [];
    this.#step(node, depth);
    if (node.kind === "map") return node.entries;
    if (node.kind === "scalar" && scalarOf(node) === null) return [];
    return this.refuse(node.offset, `${subject} must be a map, with one "name:" per line`);
  }

  varsOf(node: YamlNode | undefined, depth = 0): ValueMap {
    return Object.fromEntries(
      this.entriesOf(node, "The variables", depth).map((
        { key, value },
      ) => [key, this.#valueOf(value, depth + 1)]),
    );
  }

  #valueOf(node: YamlNode, depth: number): Value {
    if (node.kind === "map") return this.varsOf(node, depth);
    this.#step(node, depth);
    if (node.kind === "scalar") return scalarOf(node);
    return node.items.map((item) => this.#valueOf(item, depth + 1));
  }

  #step({ offset }: YamlNode, depth: number): void {
    this.#budget.step();
    if (depth > MAX_DEPTH) this.refuse(offset, `YAML may be nested at most ${MAX_DEPTH} deep`);
  }
}

function readGroup(
  inventory: Inventory,
  yaml: YamlFile,
  { key: group, value }: MapEntry,
  depth: number,
): void {
  inventory.addGroup(group);
  for (const part of yaml.entriesOf(value, `The group "${group}"`, depth)) {
    if (part.key === "vars") {
      inventory.addGroup(group, yaml.varsOf(part.value));
      continue;
    }
    if (part.key !== "hosts" && part.key !== "children") {
      yaml.refuse(part.keyOffset, `A group has "hosts", "children" and "vars", not "${part.key}"`);
    }
    // A single name may stand in place of the map.
    const entries = part.value.kind === "scalar" && scalarOf(part.value) !== null
      ? [{ ...part, key: part.value.text, value: { ...part.value, text: "", isPlain: true } }]
      : yaml.entriesOf(part.value, `"${part.key}"`, depth);
    for (const entry of entries) {
      const vars = part.key === "hosts" ? yaml.varsOf(entry.value) : undefined;
      try {
        if (vars) inventory.addHosts(entry.key, group, vars);
        else inventory.addChild(group, entry.key);
      } catch (error) {
        throw yaml.locate(entry.keyOffset, error);
      }
      if (!vars) readGroup(inventory, yaml, entry, depth + 1);
    }
  }
}

/** Adds the file's hosts and groups. @throws CodedError `invalidArgument` with file and line. */
export function readYamlInventory(inventory: Inventory, file: string, text: string): void {
  const yaml = new YamlFile(file, text);
  for (const group of yaml.entriesOf(yaml.root, "An inventory", 0)) {
    if (group.key === "plugin" && group.value.kind === "scalar") {
      yaml.refuse(group.keyOffset, `Inventory plugins are not supported: ${EXPORT_ADVICE}`);
    }
    readGroup(inventory, yaml, group, 0);
  }
}

/** How to turn a dynamic inventory into a file. */
export const EXPORT_ADVICE = 'save the hosts with "ansible-inventory --list --yaml"';

/** Parses a file of variables. @throws CodedError `invalidArgument` with file and line. */
export function parseVars(file: string, text: string): ValueMap {
  const yaml = new YamlFile(file, text);
  return yaml.varsOf(yaml.root);
}
