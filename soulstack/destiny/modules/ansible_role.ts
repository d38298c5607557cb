// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the data that the sender and the agent exchange for an Ansible role. @module */

import type { Circumstances } from "./ansible_differences.ts";
import type { InventoryGroup } from "./ansible_inventory.ts";

/** The parameter `bundle`, which the sender adds to the task. */
export type RoleBundle = {
  /** The roles and collections from the repository, packed and in base64. */
  readonly archive: string;
  /** The pinned version of each collection that the sender has installed. */
  readonly collections: Readonly<Record<string, string>>;
};

/** The parameter `play`, which the sender adds to the task. */
export type RolePlay = {
  readonly sid: string;
  /** The hosts of the inventory, each with the YAML of the variables that are sent. */
  readonly hosts: readonly (readonly [name: string, variables: string])[];
  readonly groups: readonly InventoryGroup[];
  /** The absolute path of the file that names this host first, on the machine that has sent the role. */
  readonly inventoryFile?: string;
  /** The hosts that run this task. */
  readonly playHosts: readonly string[];
  readonly circumstances: Circumstances;
  /** Archives with further files of the repository. */
  readonly files: readonly string[];
  /** The paths of all its other files. A path that ends with a slash stands for a whole folder. */
  readonly omittedFiles: readonly string[];
  /** The role's files that had Ansible Vault, decrypted and in base64. */
  readonly decrypted: Readonly<Record<string, string>>;
};

/** The name of the package with ansible-core and its libraries. Other packages are collections. */
export const CORE_PACKAGE = "ansible.builtin";

/** With these prefixes and the name of a package, an agent downloads its digest or its archive. */
export const DIGEST_DOWNLOAD = "ansible-digest:";
export const PACKAGE_DOWNLOAD = "ansible-package:";

/** The name of Python's bytecode format. After an archive's name and "@", it asks for bytecode. */
export const CACHE_TAG = /^cpython-3\d\d?$/;

/** Returns the names of the packages that a role needs, beginning with ansible-core. */
export function listPackages({ collections }: RoleBundle): string[] {
  return [CORE_PACKAGE, ...Object.entries(collections).map((pin) => pin.join(":"))];
}

/** The error of a role that has failed before its first task, and so leaves no work open. */
export const NOT_BEGUN = "not_begun";

export function isNotBegun(code: string | undefined): boolean {
  return code === `ansible.${NOT_BEGUN}`;
}

/** An item of the result's field `tasks`. */
export type RoleTask = {
  readonly name: string;
  readonly status: "ok" | "changed" | "skipped" | "failed" | "ignored" | "unchecked" | "stopped";
  /** The text of a `debug` task. */
  readonly output?: string;
};

export function describeRoleTask({ name, status }: RoleTask): string {
  return `${status}: ${name}`;
}

/** Returns one line for each task of a role. A role can print a secret in any form. */
export function describeRoleTasks(tasks: unknown, hasSecret: boolean): string[] {
  return (Array.isArray(tasks) ? tasks : []).map((task) => {
    const { name, status, output }: RoleTask = Object(task);
    const head = describeRoleTask({ name, status });
    if (output === undefined) return head;
    return `${head}: ${hasSecret ? "not shown, because the role received a secret" : output}`;
  });
}
