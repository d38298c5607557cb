// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the variables of the inventory that one host gets for a role. @module */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { ADDRESS_VARIABLES } from "../modules/ansible_differences.ts";
import {
  type InventoryVariable,
  type InventoryVariables,
  LEFT_OUT_TRAIT,
  quote,
  type RoleInventory,
  toYaml,
  toYamlMap,
} from "../modules/ansible_inventory.ts";
import { wordsOf } from "../source/role_uses.ts";
import { textsOf } from "../value.ts";
import type { Member } from "./plan.ts";

const CREDENTIAL = /^ansible_\w*(?:pass|password|passphrase|private_key)$/;
const NOT_IMPORTED = '"souls import" has left it out: give it in "vars"';
const NOT_NAMED = 'it is secret, and the role does not name it: name it in "hostvars"';
const FROM_FACTS =
  "its value needs facts, which a role does not have of other hosts: write the value itself";

/** Who may set a trait must not thereby choose what runs as root, as the interpreter would. */
function isProgramSetting(name: string): boolean {
  return name.startsWith("ansible_") && !ADDRESS_VARIABLES.includes(name);
}

function variablesOf(
  { traits: { [LEFT_OUT_TRAIT]: leftOut = [], ...traits }, connection }: Member,
): InventoryVariables {
  const { files = [], names = [] } = Object.groupBy(
    textsOf(leftOut),
    (e) => e.startsWith("file ") ? "files" : "names",
  );
  const values: ValueMap = {
    ...connection?.variables,
    ...Object.fromEntries(Object.entries(traits).filter(([name]) => !isProgramSetting(name))),
  };
  return {
    variables: new Map<string, InventoryVariable>([
      ...names.map((name) => [name, { toYaml: () => "", fault: NOT_IMPORTED }] as const),
      ...Object.entries(values).map(([name, value]) =>
        [name, { toYaml: () => toYaml(value, true) }] as const
      ),
    ]),
    unreadFiles: files.map((each) => each.replace("file ", "")),
  };
}

/** The coven `web-servers` may come from the group `web_servers`, so a role gets both. */
export function inventoryOf(members: readonly Member[]): RoleInventory {
  const pairs = members.flatMap(({ sid, covens }) =>
    [...new Set(covens.flatMap((name) => [name, name.replaceAll("-", "_")]))].map((name) => ({
      name,
      sid,
    }))
  );
  return {
    hosts: new Map(members.map((member) => [member.sid, variablesOf(member)])),
    groups: [...Map.groupBy(pairs, ({ name }) => name)]
      .map(([name, own]) => ({ name, hosts: own.map(({ sid }) => sid), children: [] })),
  };
}

/** Returns the words of the Jinja in a value. */
function referencesOf({ toYaml }: InventoryVariable): string[] {
  return wordsOf(toYaml().match(/\{[{%].*?[}%]\}/g)?.join() ?? "");
}

/** Returns the named variables, and those that their values refer to. */
function closureOf(
  { variables }: InventoryVariables,
  isNamed: (name: string) => boolean,
): Map<string, InventoryVariable> {
  const found = new Map(variables.entries().filter(([name]) => isNamed(name)));
  for (const variable of found.values()) {
    for (const name of referencesOf(variable)) {
      const other = variables.get(name);
      if (other && !found.has(name)) found.set(name, other);
    }
  }
  return found;
}

/** The variables of one host as they are sent. */
export interface Selection {
  readonly sent: ReadonlyMap<string, InventoryVariable>;
  /** Why each of the others is not available. */
  readonly missing: ReadonlyMap<string, string>;
}

function divide(
  variables: Iterable<readonly [string, InventoryVariable]>,
  findFault: (name: string, variable: InventoryVariable) => string | undefined,
): Selection {
  const [sent, missing] = [new Map<string, InventoryVariable>(), new Map<string, string>()];
  for (const [name, variable] of variables) {
    const fault = variable.fault ?? findFault(name, variable);
    if (fault === undefined) sent.set(name, variable);
    else missing.set(name, fault);
  }
  return { sent, missing };
}

/** A host gets its plain variables, and only the secrets that the role can reach by name. */
export function selectOwn(
  own: InventoryVariables,
  isNamed: (name: string) => boolean,
  mayNameAny: boolean,
): Selection & { readonly reached: ReadonlyMap<string, InventoryVariable> } {
  const isSetting = (name: string) => name.startsWith("ansible_") && !CREDENTIAL.test(name);
  const reached = closureOf(own, (name) => isNamed(name) || isSetting(name));
  const variables = own.variables.entries().filter(([name]) =>
    !CREDENTIAL.test(name) || reached.has(name)
  );
  const findFault = (name: string, { secrets }: InventoryVariable) =>
    secrets && !mayNameAny && !reached.has(name) ? NOT_NAMED : undefined;
  return { ...divide(variables, findFault), reached };
}

/** Returns the variables of an address that Ansible Vault has encrypted for no host. */
export function listOpenAddressVariables({ hosts }: RoleInventory): string[] {
  return ADDRESS_VARIABLES.filter((name) =>
    !hosts.values().some((host) =>
      host.variables.has(name) &&
      closureOf(host, (each) => each === name).values().some(({ secrets }) => secrets)
    )
  );
}

/** Of another host, a role gets the named variables, and those that they refer to. */
export function selectOther(other: InventoryVariables, names: readonly string[]): Selection {
  const needsFacts = (variable: InventoryVariable) =>
    referencesOf(variable).some((word) =>
      word.startsWith("ansible_") && !other.variables.has(word) && !ADDRESS_VARIABLES.includes(word)
    );
  return divide(
    closureOf(other, (name) => names.includes(name)),
    (_, variable) => needsFacts(variable) ? FROM_FACTS : undefined,
  );
}

/**
 * A missing variable gets a value that stops the role, which `default()` cannot hide. Ansible reads
 * the variables that begin with `ansible_` itself, so these stay undefined.
 */
export function toVariablesFile({ sent, missing }: Selection, stopsAtMissing: boolean): string {
  const stoppers = [...stopsAtMissing ? missing.keys() : []].filter((name) =>
    /^(?!ansible_)\w+$/.test(name)
  );
  const entries = [
    ...stoppers.map((name) => [quote(name), quote(`{{ '${name}' | soul_missing }}`)] as const),
    ...[...sent].map(([name, { toYaml }]) => [quote(name), toYaml()] as const),
  ];
  return entries.length > 0 ? toYamlMap(entries) : "";
}
