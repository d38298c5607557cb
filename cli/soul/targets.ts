// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves `--host`, `--inventory` and `--limit` to hosts with their connection settings. @module */

import { CodedError, formatError } from "../../lib/base/errors.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import type { RoleInventory } from "../../soulstack/destiny/modules/ansible_inventory.ts";
import {
  covensOf,
  type HostSettings,
  settingsOf,
  traitsOf,
  type Warn,
} from "../../soulstack/hosts/host_settings.ts";
import { invalid, Inventory, variablesOf } from "../../soulstack/hosts/inventory.ts";
import { selectHosts } from "../../soulstack/hosts/limit.ts";
import { checkFormat, JUMP_FORMAT, USER_FORMAT } from "../../soulstack/ssh/destination.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";
import { EXIT } from "./drive.ts";
import type { Progress } from "./progress.ts";
import { findEntry } from "./folders.ts";
import type { HostOptions } from "./host_options.ts";
import {
  type InventoryOptions,
  type ReadInventory,
  readInventory,
  resolveInventory,
} from "./inventory_files.ts";

/** A host of a run. */
export interface Target {
  readonly name: string;
  readonly covens: readonly string[];
  readonly readTraits: (warn: Warn) => ValueMap;
  /** Tells the machine apart from one with the same name in another inventory. */
  readonly address: string;
  /** The SSH options by which two inventories can reach different machines at one address. */
  readonly route: string;
  /** Absent for a host outside `--limit`, which is contacted only for a delegated task. */
  readonly settings: HostSettings | undefined;
  readonly readSettings: () => HostSettings;
}

/** Returns a function that prints each distinct warning once. */
export function warnOnce(): Warn {
  const said = new Set<string>();
  return (message) => {
    if (!said.has(message)) console.error(`warning: ${message}`);
    said.add(message);
  };
}

/** Runs `read`, and turns its expected errors into usage errors. */
export function asUsage<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof CodedError ? usageError(formatError(error)) : error;
  }
}

function parseHosts(lists: readonly string[]): ReadInventory {
  const inventory = new Inventory();
  for (const word of lists.flatMap((list) => list.split(/[\s,]+/)).filter(Boolean)) {
    const at = word.lastIndexOf("@");
    const entry = word.slice(at + 1).replace(/^\[((?:[^\]]*:){2}[^\]]*)\]$/, "$1");
    inventory.addHosts(
      entry,
      "all",
      variablesOf(at < 0 ? {} : { ansible_user: word.slice(0, at) }),
    );
  }
  const { hosts, forRoles } = resolveInventory(inventory);
  // Otherwise the second of "a:2201,a:2202" would be dropped silently.
  const words = new Set(lists.flatMap((list) => list.split(/[\s,]+/)).filter(Boolean));
  if (hosts.length < words.size) {
    throw invalid("--host names a host twice: give each user or port its own name in an inventory");
  }
  if (hosts.length === 0) throw invalid("--host is empty: name at least one host");
  return { hosts, groups: [], forRoles };
}

/** Checks the options, and returns the function that applies them as defaults. */
function defaultsOf(options: HostOptions): (own: HostSettings) => HostSettings {
  const { user, jump, sudoUser, sudoPasswordFile: file } = options;
  if (user !== undefined) checkFormat("--user", user, USER_FORMAT);
  if (sudoUser !== undefined) checkFormat("--sudo-user", sudoUser, USER_FORMAT);
  if (jump !== undefined) checkFormat("--jump", jump, JUMP_FORMAT);
  if (options.maxFailures && !options.batchSize) throw invalid("--max-failures needs --batch-size");
  for (const path of [options.privateKey, options.sshConfig, options.agentExecutable]) {
    if (path !== undefined && path !== "none" && !findEntry(path)) {
      throw invalid(`Cannot find the file "${path}"`);
    }
  }
  const password = file === undefined ? undefined : readText(file).replace(/[\r\n]+$/, "");
  return (own) => ({
    ...own,
    user: own.user ?? user,
    jump: own.jump ?? jump,
    keyFile: own.keyFile ?? options.privateKey,
    sudo: own.sudo ?? options.sudo ?? sudoUser !== undefined,
    sudoUser: own.sudoUser ?? sudoUser,
    sudoPassword: own.sudoPassword ?? password,
  });
}

/** Returns the hosts, sorted by name. Invalid options and inventories are usage errors. */
export function readTargets(
  options: HostOptions,
  reading: InventoryOptions = {},
): { targets: Target[]; forRoles: RoleInventory } {
  return asUsage(() => {
    const [warn, withDefaults] = [warnOnce(), defaultsOf(options)];
    const { host = [], inventory, limit } = options;
    const { hosts, groups, forRoles } = inventory
      ? readInventory(inventory, warn, reading)
      : parseHosts(host);
    const covens = covensOf(groups, warn);
    const members = inventory && host.length > 0 ? selectHosts(hosts, host, groups) : hosts;
    const limited = new Set(limit ? selectHosts(hosts, limit, groups) : hosts);
    if (!members.some((each) => limited.has(each))) {
      throw invalid("No host matches both --host and --limit");
    }
    const targets = members.toSorted((a, b) => a.name < b.name ? -1 : 1).map((each) => ({
      name: each.name,
      covens: each.groups.flatMap((group) => covens.get(group) ?? []),
      readTraits: (say: Warn) => traitsOf(each, say),
      address: ["host", "port"].map((key) =>
        each.vars[`ansible_${key}`] ?? each.vars[`ansible_ssh_${key}`]
      ).join(":"),
      route: [
        each.vars["ansible_ssh_common_args"],
        each.vars["ansible_ssh_extra_args"],
        ...inventory ? [options.jump, options.sshConfig] : [],
      ].filter(Boolean).join(" "),
      readSettings: () => withDefaults(settingsOf(each, warn)),
      settings: limited.has(each) ? withDefaults(settingsOf(each, warn)) : undefined,
    }));
    if (options.sudoPasswordFile !== undefined && !targets.some(({ settings }) => settings?.sudo)) {
      warn("--sudo-password-file has no effect, because no host uses sudo: add --sudo");
    }
    return { targets, forRoles };
  });
}

/** Prints the hosts that a run would contact, and returns the exit code. */
export function listHosts(targets: readonly Target[], progress: Progress): number {
  for (const { name, covens, settings } of targets) if (settings) progress.listHost(name, covens);
  return EXIT.done;
}
