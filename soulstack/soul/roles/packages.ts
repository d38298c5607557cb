// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps ansible-core and collections on the host by their digest, with Python's bytecode. @module */

import { Buffer } from "node:buffer";
import { dirname, join } from "node:path";
import { type ArchivedFile, digestOf, unpack } from "../../destiny/modules/ansible_archive.ts";
import {
  CACHE_TAG,
  CORE_PACKAGE,
  DIGEST_DOWNLOAD,
  PACKAGE_DOWNLOAD,
} from "../../destiny/modules/ansible_role.ts";
import { discard, findOnDisk, unlessAbsent } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import { type Host, runUnchecked } from "../host/host.ts";

const KEEP_UNUSED_MS = 30 * 86_400_000;

export function writeTree(folder: string, files: readonly ArchivedFile[]): void {
  const folders = new Set<string>();
  for (const { path, bytes, isExecutable } of files) {
    const file = join(folder, join("/", path));
    if (!folders.has(dirname(file))) Deno.mkdirSync(dirname(file), { recursive: true });
    folders.add(dirname(file));
    Deno.writeFileSync(file, bytes, { mode: isExecutable ? 0o755 : 0o644 });
  }
}

/** Returns whether the cache has this folder, and marks it as used. */
function touch(folder: string): boolean {
  if (!findOnDisk(folder)) return false;
  Deno.utimeSync(folder, new Date(), new Date());
  return true;
}

/** Returns the folder of the cache that has these files. */
export function storePackage(cache: string, files: readonly ArchivedFile[], host: Host): string {
  const folder = join(cache, digestOf(files));
  if (touch(folder)) return folder;
  const part = host.cleanup.adopt(Deno.makeTempDirSync({ dir: cache, prefix: "run-" }), discard);
  writeTree(part, files);
  try {
    Deno.renameSync(part, folder);
  } catch (error) {
    // Another agent process on this host may have stored it first.
    if (!findOnDisk(folder)) throw error;
  }
  return folder;
}

function removeUnused(cache: string): void {
  for (const { name } of Deno.readDirSync(cache)) {
    const usedAt = unlessAbsent(() => Deno.statSync(join(cache, name)))?.mtime;
    if (usedAt && Date.now() - usedAt.getTime() > KEEP_UNUSED_MS) discard(join(cache, name));
  }
}

/** Names the archive of a package, with the bytecode that this Python can use. */
async function archiveNameOf(name: string, python: string, host: Host): Promise<string> {
  if (name !== CORE_PACKAGE) return name;
  const script = "import sys; print(sys.implementation.cache_tag)";
  const tag = (await runUnchecked(host, [python, "-Sc", script])).stdout.trim();
  return CACHE_TAG.test(tag) ? `${name}@${tag}` : name;
}

/** Returns the folder of a package, which is named `ansible.builtin` or `COLLECTION:VERSION`. */
export async function obtainPackage(
  cache: string,
  name: string,
  python: string,
  host: Host,
): Promise<string> {
  const download = async (key: string) =>
    Buffer.concat(await Array.fromAsync(host.download?.(key, host.signal) ?? []));
  const cached = join(cache, (await download(DIGEST_DOWNLOAD + name)).toString());
  if (dirname(cached) !== cache) {
    throw failure("plugin_missing", `Cannot download "${name}": the sender gave no digest`);
  }
  if (touch(cached)) return cached;
  removeUnused(cache);
  const files = unpack(await download(PACKAGE_DOWNLOAD + await archiveNameOf(name, python, host)));
  // The sender's installation may have changed between the two downloads.
  return storePackage(cache, files, host);
}
