// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the inventory from which a role gets its hosts, groups and variables. @module */

import { isList, isMap, type Value } from "../../../lib/lang/template/values.ts";

export interface InventoryVariable {
  /** The value as one line of YAML, from which Ansible reads what it would from the source. */
  readonly toYaml: () => string;
  /** The texts that Ansible Vault had encrypted. */
  readonly secrets?: readonly string[];
  /** Says why the value is not available, and what to do. */
  readonly fault?: string;
}

export interface InventoryVariables {
  readonly variables: ReadonlyMap<string, InventoryVariable>;
  /** The encrypted files that may have further variables. */
  readonly unreadFiles: readonly string[];
}

/** A group with its direct members, in the order in which they were added. */
export type InventoryGroup = {
  readonly name: string;
  readonly hosts: readonly string[];
  readonly children: readonly string[];
};

export interface RoleInventory {
  /** In the order of their first mention. */
  readonly hosts: ReadonlyMap<string, InventoryVariables>;
  readonly groups: readonly InventoryGroup[];
  /** The absolute path of the file that names each host first. */
  readonly sourceFiles?: ReadonlyMap<string, string>;
}

/** Returns the plain text. @throws CodedError `invalidArgument` if no password fits. */
export type Decrypt = (vaultText: string) => Uint8Array;

export const VAULT_ADVICE =
  'pass --vault-password-file to soulctl apply, or give the role the secret in "vars"';

/** The trait in which `souls import` names the variables that a Keeper has not stored. */
export const LEFT_OUT_TRAIT = "soul_left_out";

/** Returns a YAML string in double quotes. */
export function quote(text: string): string {
  return JSON.stringify(text).replace(
    /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g,
    (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

export function toYamlMap(entries: readonly (readonly [key: string, value: string])[]): string {
  return `{${entries.map(([key, value]) => `? ${key} : ${value}`).join(", ")}}`;
}

/** `isText` keeps Ansible from evaluating the Jinja in strings. */
export function toYaml(value: Value, isText: boolean): string {
  if (isList(value)) return `[${value.map((item) => toYaml(item, isText)).join(", ")}]`;
  if (isMap(value)) {
    return toYamlMap(
      Object.entries(value).map(([key, item]) => [toYaml(key, isText), toYaml(item, isText)]),
    );
  }
  if (typeof value === "number") return `!!float "${value}"`;
  if (typeof value !== "string") return String(value);
  return isText ? toYamlText(value) : quote(value);
}

/** Ansible would read a number from `!unsafe "1"`, so only a string with Jinja gets that tag. */
export function toYamlText(text: string): string {
  return `${/\{[{%#]/.test(text) ? "!unsafe " : ""}${quote(text)}`;
}
