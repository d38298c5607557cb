// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The hosts, groups and variables of an Ansible inventory, with Ansible's order of precedence for
 * variables.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Value, ValueMap } from "../../lib/lang/template/values.ts";
import { expandHosts, MAX_HOSTS } from "./host_range.ts";

const MAX_DEPTH = 100;

/** The value of a variable that Ansible Vault has encrypted. */
export const ENCRYPTED = "$ANSIBLE_VAULT";

export interface InventoryHost {
  readonly name: string;
  /** All groups that contain the host, directly or through their children, except `all`. */
  readonly groups: readonly string[];
  readonly vars: ValueMap;
}

/** Returns the variables in the files of a host or group. */
export type ReadVars = (folder: "host_vars" | "group_vars", name: string) => ValueMap;

interface Item {
  readonly name: string;
  readonly vars: Map<string, Value>;
  readonly parents: Set<Item>;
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
  const item = items.get(name) ?? { name, vars: new Map(), parents: new Set() };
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

  get groupNames(): string[] {
    return [...this.#groups.keys()];
  }

  /** Declares a group, and adds variables to it. */
  addGroup(name: string, vars: ValueMap = {}): void {
    const group = this.#group(name);
    for (const [key, value] of Object.entries(vars)) group.vars.set(key, value);
  }

  addChild(parent: string, child: string): void {
    if (child === "all") throw invalid(`The group "all" cannot be a child of "${parent}"`);
    this.#group(child).parents.add(this.#group(parent));
  }

  /** Adds the hosts of an entry, which may have ranges and a port. */
  addHosts(entry: string, group: string, vars: ValueMap = {}): void {
    const { names, port } = expandHosts(entry);
    for (const name of names) {
      const isNew = !this.#hosts.has(name);
      const host = obtain(this.#hosts, name, "hosts");
      if (isNew && port !== undefined) host.vars.set("ansible_port", port);
      for (const [key, value] of Object.entries(vars)) host.vars.set(key, value);
      if (group !== "ungrouped" && group !== "all") host.parents.add(this.#group(group));
    }
  }

  /** Returns the hosts in the order of their first mention. */
  resolve(readVars: ReadVars = () => ({})): InventoryHost[] {
    const rank = new Map(this.#sortGroups().map((group, index) => [group, index]));
    const files = new Map(rank.keys().map((group) => [group, readVars("group_vars", group.name)]));
    return [...this.#hosts.values()].map(({ name, vars, parents }) => {
      const found = new Set([this.#all, ...parents.size > 0 ? parents : [this.#ungrouped]]);
      for (const group of found) group.parents.forEach((parent) => found.add(parent));
      const groups = [...found].sort((a, b) => Number(rank.get(a)) - Number(rank.get(b)));
      return {
        name,
        groups: groups.slice(1).map((group) => group.name),
        vars: Object.fromEntries([
          ...groups.flatMap((group) => [...group.vars]).filter(([key]) =>
            key !== "ansible_group_priority"
          ),
          ...groups.flatMap((group) => Object.entries(files.get(group) ?? {})),
          ...vars,
          ...Object.entries(readVars("host_vars", name)),
        ]),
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
    const priorityOf = ({ vars }: Item) => Number(vars.get("ansible_group_priority") ?? 1);
    return [...this.#groups.values()].sort((a, b) =>
      depthOf(a) - depthOf(b) || priorityOf(a) - priorityOf(b) || (a.name < b.name ? -1 : 1)
    );
  }
}
