// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Translates an inventory host into Soul Stack's terms: `ansible_*` variables become connection
 * settings, groups become covens, and the other variables become traits.
 *
 * @module
 */

import type { Value, ValueMap } from "../../lib/lang/template/values.ts";
import { COVEN } from "../destiny/source/shapes.ts";
import { fieldOf, textsOf } from "../destiny/value.ts";
import {
  checkFormat,
  type Destination,
  type Format,
  HOST_FORMAT,
  JUMP_FORMAT,
  USER_FORMAT,
} from "../ssh/destination.ts";
import { splitWords } from "./ini.ts";
import { ENCRYPTED, invalid, type InventoryHost } from "./inventory.ts";

/** How to reach a host. */
export interface HostSettings extends Destination {
  readonly isLocal: boolean;
  readonly keyFile: string | undefined;
  readonly soulPath: string | undefined;
  readonly sudo: boolean | undefined;
  readonly sudoUser: string | undefined;
  readonly sudoPassword: string | undefined;
}

/** Reports a setting that has no effect. */
export type Warn = (message: string) => void;

/** The size of a trait that a Keeper stores, as JSON. Each run has the traits of all its hosts. */
export const MAX_TRAIT_LENGTH = 16_384;

const PORT: Format = {
  pattern: /^(?:[1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])$/,
  wanted: "a port number",
};
const FLAG: Format = {
  pattern: /^(?:true|false|yes|no|on|off|[tfyn01])$/i,
  wanted: "true or false",
};
const CONNECTION: Format = {
  pattern: /^(?:ansible\.builtin\.)?(?:ssh|smart|paramiko(?:_ssh)?|local)$/,
  wanted: '"ssh" or "local"',
};
const METHOD: Format = { pattern: /^(?:ansible\.builtin\.)?sudo$/, wanted: '"sudo"' };
const FILE: Format = { pattern: /^(?!.*\$\{)[^\p{Cc}]+$/u, wanted: 'a path without "${"' };
const PATH: Format = { pattern: /^\/[^\p{Cc}]+$/u, wanted: "an absolute path" };
const JUMP_ARGUMENT =
  /(?<=^|\0)(?:-J\0?|-o\0?ProxyJump[= ]|-o\0?ProxyCommand[= ]["']?ssh(?: -q)? -W %h:%p(?: -q)? )["']?([^\0 "']+)["']?(?=\0|$)/i;

/** Whether a value needs Ansible itself, to render a template or to decrypt it. */
function isUnreadable(value: Value): boolean {
  return textsOf(value).some((text) => text.startsWith(ENCRYPTED) || /\{[{%]/.test(text));
}

/** Returns the jump host in Ansible's extra `ssh` arguments, which are never passed on. */
function findJump(args: string, warn: Warn): string | undefined {
  const words = splitWords(args).join("\0");
  const found = JUMP_ARGUMENT.exec(words);
  if (words.length > (found?.[0].length ?? 0)) {
    warn("SSH arguments in the inventory are ignored, except a jump host: use an SSH config file");
  }
  return found?.[1];
}

/** @throws CodedError `invalidArgument` if a connection variable is invalid or unsupported. */
export function settingsOf({ name, vars }: InventoryHost, warn: Warn): HostSettings {
  // Of several names for a setting, the first that is set counts.
  const read = (format: Format | undefined, ...keys: string[]) => {
    const key = keys.find((each) => (fieldOf(vars, each) ?? "") !== "");
    if (key === undefined) return undefined;
    const [value = "", subject] = [vars[key], `"${key}" of host "${name}"`];
    if (typeof value === "object" || isUnreadable(value)) {
      throw invalid(
        `${subject} must be plain text: a template is not evaluated here, and Ansible Vault needs --vault-password-file`,
      );
    }
    return format ? checkFormat(subject, String(value), format) : String(value);
  };
  const [port, become] = [
    read(PORT, "ansible_ssh_port", "ansible_port"),
    read(FLAG, "ansible_become"),
  ];
  const sudo = become === undefined ? undefined : /^(?:[ty1]|on)/i.test(become);
  if (sudo) read(METHOD, "ansible_become_method");
  if (["ansible_password", "ansible_ssh_pass"].some((key) => Object.hasOwn(vars, key))) {
    warn("SSH passwords in the inventory are ignored: log in with a key");
  }
  const [jump] = ["ansible_ssh_common_args", "ansible_ssh_extra_args", "ansible_ssh_args"]
    .flatMap((key) => findJump(read(undefined, key) ?? "", warn) ?? []);
  const passwordKeys = ["ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"]
    .filter((key) => !isUnreadable(fieldOf(vars, key) ?? ""));
  const connection = read(CONNECTION, "ansible_connection");
  return {
    host: read(HOST_FORMAT, "ansible_ssh_host", "ansible_host") ?? name,
    port: port === undefined ? undefined : Number(port),
    user: read(USER_FORMAT, "ansible_ssh_user", "ansible_user"),
    jump: jump && checkFormat(`The jump host of "${name}"`, jump, JUMP_FORMAT),
    isLocal: connection?.endsWith("local") ?? false,
    keyFile: read(FILE, "ansible_ssh_private_key_file", "ansible_private_key_file"),
    soulPath: read(PATH, "soul_path"),
    sudo,
    sudoUser: read(USER_FORMAT, "ansible_become_user"),
    sudoPassword: read(undefined, ...passwordKeys),
  };
}

/** Returns the variables that are not connection settings, templates or secrets. */
export function traitsOf({ vars, written }: InventoryHost, warn: Warn): ValueMap {
  return Object.fromEntries(
    Object.entries(vars).filter(([key, value]) => {
      if (isSetting(key)) return false;
      if (!isUnreadable(value) && !written?.variables.get(key)?.secrets) return true;
      warn(
        `The variable "${key}" is left out of the traits, because it has Jinja or Ansible Vault`,
      );
      return false;
    }),
  );
}

/** Whether a variable says how to reach its host. */
export function isSetting(name: string): boolean {
  return name.startsWith("ansible_") || name === "soul_path";
}

/**
 * Returns the coven of each group: `Web_Servers` becomes `web-servers`.
 *
 * @throws CodedError `invalidArgument` if two groups would become the same coven.
 */
export function covensOf(groups: readonly string[], warn: Warn): ReadonlyMap<string, string> {
  const owners = new Map<string, string>();
  for (const group of groups.filter((name) => name !== "all" && name !== "ungrouped")) {
    const coven = group.toLowerCase().split(/[_.\s-]+/).filter(Boolean).join("-");
    if (owners.has(coven)) {
      throw invalid(
        `The groups "${
          owners.get(coven)
        }" and "${group}" both become the coven "${coven}": rename one`,
      );
    }
    if (COVEN.pattern.test(coven)) owners.set(coven, group);
    else warn(`The group "${group}" gets no coven: its name must resemble ${COVEN.advice}`);
  }
  return new Map(owners.entries().map(([coven, group]) => [group, coven]));
}
