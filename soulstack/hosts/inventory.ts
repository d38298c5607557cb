// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The hosts, groups and variables of an Ansible inventory, with Ansible's order of precedence for
 * variables.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Value, ValueMap } from "../../lib/lang/template/values.ts";
import {
  type InventoryGroup,
  type InventoryVariable,
  type InventoryVariables,
  toYaml,
} from "../destiny/modules/ansible_inventory.ts";
import { expandHosts, MAX_HOSTS } from "./host_range.ts";

const MAX_DEPTH = 100;

/** The value of a variable that Ansible Vault has encrypted, if there is no password. */
export const ENCRYPTED = "$ANSIBLE_VAULT";

export interface Variable extends InventoryVariable {
  readonly value: Value;
}

export type Variables = ReadonlyMap<string, Variable>;

export interface InventoryHost {
  readonly name: string;
  /** All groups that contain the host, directly or through their children, except `all`. */
  readonly groups: readonly string[];
  readonly vars: ValueMap;
  /** The same variables, for Ansible. */
  readonly written?: InventoryVariables;
}

/** Returns the variables in the files of a host or group, below one folder. */
export type ReadVars = (
  kind: "host_vars" | "group_vars",
  name: string,
) => { readonly variables: Variables; readonly unreadFiles: readonly string[] };

interface Item {
  readonly name: string;
  readonly vars: Map<string, Variable>;
  readonly parents: Set<Item>;
  readonly hosts: Set<string>;
  readonly children: Set<string>;
}

export function variablesOf(values: ValueMap): Variables {
  return new Map(
    Object.entries(values).map((
      [key, value],
    ) => [key, { value, toYaml: () => toYaml(value, false) }]),
  );
}

/** Returns an error that names the line at which `error` occurred. */
export function atLine(file: string, line: number, error: unknown): unknown {
  if (!(error instanceof CodedError)) return error;
  return new CodedError(error.code, `${file}:${line}: ${error.message}`);
}

export function invalid(message: string): CodedError {
  return new CodedError("invalidArgument", message);
}

function obtain(items: Map<string, Item>, name: string, kind: string): Item {
  const item = items.get(name) ??
    { name, vars: new Map(), parents: new Set(), hosts: new Set(), children: new Set() };
  if (items.set(name, item).size > MAX_HOSTS) {
    throw invalid(`An inventory may have at most ${MAX_HOSTS} ${kind}`);
  }
  return item;
}

/** Collects the contents of one or more inventory files. */
export class Inventory {
  readonly #hosts = new Map<string, Item>();
  readonly #groups = new Map<string, Item>();
  readonly #all = this.#group("all");
  readonly #ungrouped = this.#group("ungrouped");

  get hostNames(): string[] {
    return [...this.#hosts.keys()];
  }

  get groupNames(): string[] {
    return [...this.#groups.keys()];
  }

  get groups(): InventoryGroup[] {
    return [...this.#groups.values()].map(({ name, hosts, children }) => ({
      name,
      hosts: [...hosts],
      children: [...children],
    }));
  }

  hasGroup(name: string): boolean {
    return this.#groups.has(name);
  }

  /** Declares a group, and adds variables to it. */
  addGroup(name: string, vars: Variables = new Map()): void {
    const group = this.#group(name);
    for (const [key, value] of vars) group.vars.set(key, value);
  }

  addChild(parent: string, child: string): void {
    if (child === "all") throw invalid(`The group "all" cannot be a child of "${parent}"`);
    this.#group(child).parents.add(this.#group(parent));
    this.#group(parent).children.add(child);
  }

  /** Adds the hosts of an entry, which may have ranges and a port. */
  addHosts(entry: string, group: string, vars: Variables = new Map()): void {
    const { names, port } = expandHosts(entry);
    for (const name of names) {
      const isNew = !this.#hosts.has(name);
      const host = obtain(this.#hosts, name, "hosts");
      const first = variablesOf(isNew && port !== undefined ? { ansible_port: port } : {});
      for (const [key, value] of [...first, ...vars]) host.vars.set(key, value);
      this.#group(group).hosts.add(name);
      if (group !== "ungrouped" && group !== "all") host.parents.add(this.#group(group));
    }
  }

  /** Returns the hosts in the order of their first mention. A later folder overrides an earlier. */
  resolve(folders: readonly ReadVars[] = []): Required<InventoryHost>[] {
    const rank = new Map(this.#sortGroups().map((group, index) => [group, index]));
    const ofGroups = folders.map((read) =>
      new Map(rank.keys().map((group) => [group, read("group_vars", group.name)]))
    );
    return [...this.#hosts.values()].map(({ name, vars, parents }) => {
      const found = new Set([this.#all, ...parents.size > 0 ? parents : [this.#ungrouped]]);
      for (const group of found) group.parents.forEach((parent) => found.add(parent));
      const groups = [...found].sort((a, b) => Number(rank.get(a)) - Number(rank.get(b)));
      const files = [
        ...[[this.#all], groups.slice(1)].flatMap((some) =>
          ofGroups.flatMap((folder) => some.flatMap((group) => folder.get(group) ?? []))
        ),
        { variables: vars, unreadFiles: [] },
        ...folders.map((read) => read("host_vars", name)),
      ];
      const variables = new Map([
        ...groups.flatMap((group) => [...group.vars]).filter(([key]) =>
          key !== "ansible_group_priority"
        ),
        ...files.flatMap((file) => [...file.variables]),
      ]);
      return {
        name,
        groups: groups.slice(1).map((group) => group.name),
        vars: Object.fromEntries(variables.entries().map(([key, { value }]) => [key, value])),
        written: { variables, unreadFiles: files.flatMap((file) => file.unreadFiles) },
      };
    });
  }

  #group(name: string): Item {
    return obtain(this.#groups, name, "groups");
  }

  /** Sorts the groups so that a later group's variables override an earlier group's. */
  #sortGroups(): Item[] {
    const depths = new Map([[this.#all, 0]]);
    const depthOf = (group: Item, steps = 0): number => {
      if (steps > MAX_DEPTH) {
        throw invalid(
          `The group "${group.name}" contains itself, or groups are nested more than ${MAX_DEPTH} deep`,
        );
      }
      const depth = depths.get(group) ??
        1 + Math.max(0, ...group.parents.values().map((parent) => depthOf(parent, steps + 1)));
      depths.set(group, depth);
      return depth;
    };
    const priorityOf = ({ vars }: Item) => Number(vars.get("ansible_group_priority")?.value ?? 1);
    return [...this.#groups.values()].sort((a, b) =>
      depthOf(a) - depthOf(b) || priorityOf(a) - priorityOf(b) || (a.name < b.name ? -1 : 1)
    );
  }
}
