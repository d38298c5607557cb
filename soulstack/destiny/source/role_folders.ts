// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes the Ansible roles and collections in the repository of a service or destiny. @module */

import { basename, dirname, join } from "node:path/posix";

export const ROLES = "roles";
export const COLLECTIONS = "collections/ansible_collections";
export const CONFIGURATION = "ansible.cfg";
/** Beside a playbook, Ansible searches these and `files/` for a role's files. */
export const SEARCHED_FOLDERS = ["templates", "vars"];
/** The plug-ins beside a playbook that a role can call. */
export const PLUGIN_FOLDERS = ["library", "module_utils"]
  .concat(["action", "filter", "lookup", "test"].map((kind) => `${kind}_plugins`));

const ROLE_FILES = ["tasks", "meta", "defaults", "handlers"]
  .flatMap((folder) => [`${folder}/main.yml`, `${folder}/main.yaml`]);

type PathTest = (path: string) => boolean;

export function isRoleFolder(folder: string, hasFile: PathTest): boolean {
  return ROLE_FILES.some((name) => hasFile(join(folder, name)));
}

/** Whether a role may need a file that is no source, and that is outside the roles and `files/`. */
export function isBesidePlaybook(file: string, hasManifest: PathTest): boolean {
  const names = [...SEARCHED_FOLDERS, ...file.endsWith(".py") ? PLUGIN_FOLDERS : []];
  for (let folder = dirname(file); dirname(folder) !== folder; folder = dirname(folder)) {
    if (names.includes(basename(folder)) && hasManifest(dirname(folder))) return true;
  }
  return false;
}

/**
 * Whether a path is `ansible.cfg`, or directly inside a role or collection. A destiny below `roles/`
 * is no role.
 */
export function isAnsibleContent(path: string, hasFile: PathTest, hasManifest: PathTest): boolean {
  const folder = dirname(path);
  if (basename(path) === CONFIGURATION && hasManifest(folder)) return true;
  if (`/${dirname(dirname(folder))}`.endsWith(`/${COLLECTIONS}`)) {
    return hasManifest(join(folder, "../../../.."));
  }
  if (!`/${dirname(folder)}`.endsWith(`/${ROLES}`) || hasManifest(folder)) return false;
  return hasManifest(join(folder, "../..")) && isRoleFolder(folder, hasFile);
}
