// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses Ansible's YAML files: inventories, and the files in `host_vars` and `group_vars`. Ansible
 * reads YAML 1.1, in which `yes` is true and `0644` is octal.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Value } from "../../lib/lang/template/values.ts";
import {
  type MapEntry,
  type ScalarNode,
  StepBudget,
  type YamlNode,
  type YamlText,
} from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { resolveScalar } from "../../lib/lang/yaml/resolve.ts";
import {
  type Decrypt,
  quote,
  toYamlMap,
  toYamlText,
  VAULT_ADVICE,
} from "../destiny/modules/ansible_inventory.ts";
import {
  atLine,
  ENCRYPTED,
  invalid,
  type Inventory,
  type Variable,
  type Variables,
} from "./inventory.ts";

const MAX_DEPTH = 200;
const TRUE = /^(?:[Yy]es|YES|[Oo]n|ON)$/;
const FALSE = /^(?:[Nn]o|NO|[Oo]ff|OFF)$/;
/** Numbers in YAML 1.2 that are text in YAML 1.1, such as `1e3`, `08` and `0o7`. */
const NO_NUMBER = /^[-+]?(?:\d+[eE].*|[\d.]+[eE]\d+|0\d*[89]\d*|0[oO].*)$|^[-+]\.\d/;

function scalarOf(node: ScalarNode): Value {
  const { tag, text, isPlain } = node;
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
  readonly #text: string;
  readonly #decrypted = new Map<YamlNode, string>();

  constructor(readonly file: string, text: string, readonly decrypt: Decrypt | undefined) {
    this.#text = text.replace(/\r\n?/g, "\n");
    try {
      this.#yaml = parseYaml(this.#text);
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
    if (node.kind === "scalar" && node.tag !== "!vault" && scalarOf(node) === null) return [];
    return this.refuse(node.offset, `${subject} must be a map, with one "name:" per line`);
  }

  varsOf(node: YamlNode | undefined): Variables {
    return new Map(
      this.entriesOf(node, "The variables", 0).map((
        { key, value },
      ) => [key, this.#variableOf(value)]),
    );
  }

  #variableOf(node: YamlNode): Variable {
    const encrypted: ScalarNode[] = [];
    const variable = {
      value: this.#valueOf(node, 1, encrypted),
      toYaml: () => this.#toYaml(node, false),
    };
    if (encrypted[0] === undefined) return variable;
    if (this.decrypt) {
      return { ...variable, secrets: encrypted.flatMap((each) => this.#decrypted.get(each) ?? []) };
    }
    const { line } = this.#yaml.position(encrypted[0].offset);
    return { ...variable, fault: `${this.file}:${line} encrypts it: ${VAULT_ADVICE}` };
  }

  /** Adds the values that Ansible Vault has encrypted to `encrypted`. */
  #valueOf(node: YamlNode, depth: number, encrypted: ScalarNode[]): Value {
    this.#step(node, depth);
    const inner = (each: YamlNode) => this.#valueOf(each, depth + 1, encrypted);
    if (node.kind === "seq") return node.items.map(inner);
    if (node.kind === "map") {
      return Object.fromEntries(node.entries.map(({ key, value }) => [key, inner(value)]));
    }
    if (node.tag !== "!vault") return scalarOf(node);
    encrypted.push(node);
    if (this.decrypt === undefined) return ENCRYPTED;
    try {
      const text = this.#decrypted.get(node) ?? new TextDecoder().decode(this.decrypt(node.text));
      this.#decrypted.set(node, text);
      return text;
    } catch (error) {
      throw this.locate(node.offset, error);
    }
  }

  /** The tag `!` makes Ansible resolve the type of a quoted scalar as if it were plain. */
  #toYaml(node: YamlNode, isInUnsafe: boolean): string {
    if (node.kind === "scalar") {
      const { text, tag, isPlain } = node;
      if (tag === "!vault") return toYamlText(this.#decrypted.get(node) ?? "");
      if (isInUnsafe && toYamlText(text) !== quote(text)) return toYamlText(text);
      return [tag ?? (isPlain ? "!" : []), quote(text)].flat().join(" ");
    }
    const { offset } = node;
    const isUnsafe = isInUnsafe || this.#text.startsWith("!unsafe", offset) ||
      this.#text.slice(Math.max(0, offset - MAX_DEPTH), offset).trimEnd().endsWith("!unsafe");
    if (node.kind === "seq") {
      return `[${node.items.map((e) => this.#toYaml(e, isUnsafe)).join(", ")}]`;
    }
    // In Ansible, the keys that `<<` takes from an earlier map come first.
    const entries = node.entries.toSorted((a, b) => a.keyOffset - b.keyOffset);
    return toYamlMap(entries.map(({ key, keyOffset, value }) => [
      `"'`.includes(this.#text.charAt(keyOffset)) ? quote(key) : `! ${quote(key)}`,
      this.#toYaml(value, isUnsafe),
    ]));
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
export function readYamlInventory(
  inventory: Inventory,
  file: string,
  text: string,
  decrypt?: Decrypt,
): void {
  const yaml = new YamlFile(file, text, decrypt);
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
export function parseVars(file: string, text: string, decrypt?: Decrypt): Variables {
  const yaml = new YamlFile(file, text, decrypt);
  return yaml.varsOf(yaml.root);
}
