// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads ansible-core and whole collections from the installation on this machine, for the hosts
 * that run a role. It runs none of their code.
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { CodedError } from "../../../lib/base/errors.ts";
import { type ArchivedFile, digestOf, pack } from "../../destiny/modules/ansible_archive.ts";
import { CORE_PACKAGE } from "../../destiny/modules/ansible_role.ts";
import { listCollectionRoots, listPackageFolders, notInstalled } from "./ansible.ts";
import { readBytecode } from "./python_bytecode.ts";

/** Their compiled parts are optional: Python ignores those of another platform. */
const LIBRARIES = ["jinja2", "markupsafe", "yaml", "packaging"];
/** The filters `json_query`, `ipaddr` and `password_hash` need the last three. */
const OPTIONAL_LIBRARIES = ["resolvelib", "jmespath", "netaddr", "passlib"];
/** Ansible reads the versions of these packages from their metadata. */
const METADATA = /^(?:jinja2|markupsafe|resolvelib|ansible_core)-.*\.(?:dist|egg)-info$/i;
const UNUSED =
  /\/__pycache__$|^ansible\/galaxy\/data$|^\w+\/tests$|\/roles\/\w+\/(?:tests|molecule)$/;
/** A role imports most of these sources, but few of the modules and of the optional libraries. */
const PRECOMPILED = new RegExp(`^(?:ansible(?!/modules/)|${LIBRARIES.join("|")})/.*\\.py$`);
const COLLECTION_PARTS = ["MANIFEST.json", "meta", "plugins", "roles"];

/** Reads the small files synchronously, which is far faster, and yields at each folder. */
async function* readTree(root: string, path: string, tag?: string): AsyncGenerator<ArchivedFile> {
  const file = join(root, path);
  if (UNUSED.test(path) || !existsSync(file)) return;
  const { isFile, isDirectory, mode } = Deno.statSync(file);
  if (isFile) {
    yield { path, bytes: Deno.readFileSync(file), isExecutable: ((mode ?? 0) & 0o100) !== 0 };
    const bytecode = tag && PRECOMPILED.test(path) ? readBytecode(root, path, tag) : undefined;
    if (bytecode) yield bytecode;
  }
  if (!isDirectory) return;
  await setImmediate();
  for (const name of readdirSync(file).sort()) yield* readTree(root, `${path}/${name}`, tag);
}

async function* readCore(tag?: string): AsyncGenerator<ArchivedFile> {
  const [core] = listCollectionRoots(CORE_PACKAGE);
  if (core === undefined) throw notInstalled(CORE_PACKAGE);
  const folders = [core, ...listPackageFolders(), ...listPackageFolders(["python3"])];
  for (const name of ["ansible", ...LIBRARIES, ...OPTIONAL_LIBRARIES]) {
    const root = folders.find((each) => existsSync(join(each, name, "__init__.py")));
    if (root === undefined) {
      if (OPTIONAL_LIBRARIES.includes(name)) continue;
      throw new CodedError(
        "notFound",
        `Ansible in "${core}" lacks the Python package "${name}": install it there, or put it on PYTHONPATH`,
      );
    }
    const metadata = readdirSync(root).filter((each) =>
      METADATA.test(each) && each.toLowerCase().startsWith(name)
    );
    for (const path of [name, ...metadata.sort()]) yield* readTree(root, path, tag);
  }
}

function versionOf(manifest: string): string {
  if (!existsSync(manifest)) return "no version";
  return String(JSON.parse(Deno.readTextFileSync(manifest)).collection_info?.version);
}

/** Services can pin different versions, so every folder of the search path is considered. */
async function* readCollection(name: string, version: string): AsyncGenerator<ArchivedFile> {
  const manifest = `ansible_collections/${name.replace(".", "/")}/MANIFEST.json`;
  const roots = listCollectionRoots(name, dirname(manifest));
  const versions = roots.map((root) => versionOf(join(root, manifest)));
  const root = roots[versions.indexOf(version)];
  if (root === undefined) {
    throw new CodedError(
      "notFound",
      `"${name}" is pinned to ${version}, but the Keeper or soulctl has ${
        [...new Set(versions)].join(", ") || "no such collection"
      }: run "ansible-galaxy collection install ${name}:==${version}" there`,
    );
  }
  for (const part of COLLECTION_PARTS) yield* readTree(root, join(dirname(manifest), part));
}

function readPackage(nameAndVersion: string, tag?: string): Promise<ArchivedFile[]> {
  const [name = "", version = ""] = nameAndVersion.split(":");
  return Array.fromAsync(name === CORE_PACKAGE ? readCore(tag) : readCollection(name, version));
}

/** Returns the digest of a package's files, by which a host caches it. */
export async function readPackageDigest(name: string): Promise<Uint8Array> {
  return new TextEncoder().encode(digestOf(await readPackage(name)));
}

/** With the cache tag of a Python, ansible-core includes the bytecode that is installed for it. */
export async function readPackageArchive(name: string, tag?: string): Promise<Uint8Array> {
  return await pack(await readPackage(name, tag));
}
