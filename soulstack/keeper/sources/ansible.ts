// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads modules from the Ansible installation on this machine. It runs none of their code. @module */

import { existsSync, globSync, realpathSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { delimiter, dirname, join } from "node:path";
import { parse } from "yaml";
import { CodedError } from "../../../lib/base/errors.ts";
import type { AnsibleFiles } from "../../destiny/modules/ansible_states.ts";

const BUILTIN = "ansible.builtin";
const MAX_REDIRECTS = 5;

function foldersIn(variable: string): string[] {
  return Deno.env.get(variable)?.split(delimiter).filter(Boolean) ?? [];
}

/** Lists `PYTHONPATH`, and the package folders that belong to these programs on the `PATH`. */
export function listPackageFolders(
  programs: readonly string[] = ["ansible", "ansible-community"],
): string[] {
  const prefixes = foldersIn("PATH")
    .flatMap((folder) => programs.map((name) => join(folder, name)))
    .filter((path) => existsSync(path)).map((path) => dirname(dirname(realpathSync(path))));
  return [
    ...foldersIn("PYTHONPATH"),
    ...[...new Set(prefixes)].flatMap((cwd) =>
      globSync(["lib/python3*/*-packages", "lib64/python3*/*-packages"], { cwd }).map((path) =>
        join(cwd, path)
      )
    ),
  ];
}

/** Returns the import roots of a collection that have the path `mark`, in the order of the search. */
export function listCollectionRoots(name: string, mark = "ansible/module_utils"): string[] {
  const roots = name === BUILTIN ? [] : [
    ...foldersIn("ANSIBLE_COLLECTIONS_PATH").map((path) =>
      path.replace(/ansible_collections\/?$/, "")
    ),
    ...foldersIn("HOME").map((home) => join(home, ".ansible/collections")),
    "/usr/share/ansible/collections",
  ];
  return [...roots, ...listPackageFolders()].filter((each) => existsSync(join(each, mark)));
}

/** Returns a collection's import root, and the folder below it that has `modules`, if installed. */
export function findCollection(name: string): { root: string; folder: string } | undefined {
  const folder = name === BUILTIN
    ? "ansible"
    : `ansible_collections/${name.replace(".", "/")}/plugins`;
  const [root] = name === BUILTIN ? listCollectionRoots(name) : listCollectionRoots(name, folder);
  return root === undefined ? undefined : { root, folder };
}

export function notInstalled(collection: string): CodedError {
  const advice = collection === BUILTIN
    ? "install ansible-core, and put its programs on PATH or its packages on PYTHONPATH"
    : `run "ansible-galaxy collection install ${collection}", or set ANSIBLE_COLLECTIONS_PATH`;
  return new CodedError(
    "notFound",
    `"${collection}" is not installed where the Keeper or soulctl runs: ${advice}`,
  );
}

async function readSources(root: string, paths: readonly string[]): Promise<AnsibleFiles> {
  const [files, needs]: [Record<string, string>, Set<string>] = [{}, new Set([BUILTIN])];
  for (const path of paths) {
    const text = files[path] = await Deno.readTextFile(join(root, path));
    for (const [, name = ""] of text.matchAll(/(?:from|import) ansible_collections\.(\w+\.\w+)/g)) {
      needs.add(name);
    }
    if (path.startsWith("ansible_collections/")) needs.add(path.split("/").slice(1, 3).join("."));
  }
  return { files, needs: [...needs] };
}

/** A collection that is only mentioned may be optional, so Python decides whether it is missing. */
async function readLibrary(collection: string): Promise<AnsibleFiles> {
  const found = findCollection(collection);
  if (found === undefined && collection === BUILTIN) throw notInstalled(collection);
  const folder = `${found?.folder}/module_utils`;
  if (found === undefined || !existsSync(join(found.root, folder))) return { files: {}, needs: [] };
  const paths = (await readdir(join(found.root, folder), { recursive: true }))
    .filter((path) => path.endsWith(".py")).sort().map((path) => `${folder}/${path}`);
  return await readSources(
    found.root,
    collection === BUILTIN ? [...paths, "ansible/release.py"] : paths,
  );
}

async function readModule(name: string, redirects = 0): Promise<AnsibleFiles> {
  const [, collection = "", module = ""] = /^(\w+\.\w+)\.(\w+(?:\.\w+)*)$/.exec(name) ?? [];
  const found = findCollection(collection);
  if (found === undefined) throw notInstalled(collection);
  const { root, folder } = found;
  const path = `${folder}/modules/${module.replaceAll(".", "/")}`;
  if (existsSync(join(root, `${path}.py`))) {
    const actions = collection === BUILTIN ? "plugins/action" : "action";
    return {
      ...await readSources(root, [`${path}.py`]),
      main: path.replaceAll("/", "."),
      hasAction: existsSync(join(root, folder, actions, `${module}.py`)),
    };
  }
  const runtime = await Deno.readTextFile(join(root, folder, "../meta/runtime.yml")).catch(() =>
    ""
  );
  const target = parse(runtime)?.plugin_routing?.modules?.[module]?.redirect;
  if (target && redirects < MAX_REDIRECTS) return await readModule(String(target), redirects + 1);
  throw new CodedError(
    "notFound",
    `"${collection}" in "${root}" has no Python module "${module}": see "ansible-doc --list ${collection}"`,
  );
}

/** Reads a module by its full name, or the `module_utils` of a collection. */
export function readAnsibleFiles(name: string): Promise<AnsibleFiles> {
  return /^\w+\.\w+$/.test(name) ? readLibrary(name) : readModule(name);
}
