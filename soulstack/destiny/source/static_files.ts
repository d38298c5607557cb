// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the files below a `files/` folder, which tasks copy to hosts byte for byte. The same rules
 * apply to a folder on disk and to a Git commit.
 *
 * @module
 */

import type { Hash } from "node:crypto";
import { basename, dirname, join } from "node:path/posix";
import process from "node:process";
import { isAnsibleContent, isBesidePlaybook } from "./role_folders.ts";

/** The files that make a folder a service or a destiny. */
export const MANIFESTS = ["service.yml", "destiny.yml"];

const MAX_FILE_GIB = 1;
const MAX_ENTRIES = 20_000;
const MAX_LINKS = 40;

/** Content that is never loaded whole. */
export interface ContentOnDisk {
  readonly sha256: () => string;
  /** Opens the file that has the content. Several contents can share this function and its file. */
  readonly open: () => Promise<Deno.FsFile>;
  /** The position of the content in that file. */
  readonly offset: number;
}

/** A file below a `files/` folder. */
export class StaticFile {
  #sha256: string | undefined;

  constructor(
    readonly size: number,
    readonly isExecutable: boolean,
    readonly read: () => Uint8Array,
    readonly onDisk?: ContentOnDisk,
  ) {}

  /** Computed once, so that all hosts get the same content even if the file changes during a run. */
  get sha256(): string {
    return this.#sha256 ??= this.onDisk?.sha256() ??
      createSha256().update(this.read()).digest("hex");
  }
}

/** Loads `node:crypto` on first use, which would otherwise delay the start of every run. */
export function createSha256(): Hash {
  return process.getBuiltinModule("node:crypto").createHash("sha256");
}

/** Returns the reason if a file of this size cannot be copied. */
export function findSizeFault(size: number): Error | undefined {
  if (size <= MAX_FILE_GIB * 2 ** 30) return undefined;
  return new Error(
    `It has ${size} bytes, and the limit is ${MAX_FILE_GIB} GiB: split it, or download it with core.url.fetched`,
  );
}

/** A repository. Paths are relative to its root, and only their last name can be a link. */
export interface Repository {
  /** Returns the names in a folder, or `undefined` for anything else. */
  namesIn(path: string): Iterable<string> | undefined;
  /** Returns the target of a symbolic link, or `undefined` for anything else. */
  targetOf(path: string): string | undefined;
}

type HasFile = (path: string) => boolean;

/** Whether a path is the `files/` folder of a service, scenario or destiny, or a part of a role. */
export function isStaticFolder(path: string, hasFile: HasFile): boolean {
  const hasManifest = (folder: string) => MANIFESTS.some((name) => hasFile(join(folder, name)));
  if (isAnsibleContent(path, hasFile, hasManifest)) return true;
  const [parent, above] = [dirname(path), dirname(dirname(path))];
  return basename(path) === "files" && !hasManifest(path) &&
    (hasManifest(parent) || basename(above) === "scenario" && hasManifest(dirname(above)));
}

/** Whether a file that is no source is read all the same, because a role may need it. */
export function isStaticFile(path: string, hasFile: HasFile): boolean {
  return isBesidePlaybook(path, (folder) => MANIFESTS.some((name) => hasFile(join(folder, name))));
}

/** Whether a folder is a service that exists only to test the destiny around it. */
export function isTestWrapper(folder: string, hasFile: HasFile): boolean {
  return basename(folder).startsWith("_") && hasFile(join(folder, "service.yml")) &&
    hasFile(join(folder, "..", "destiny.yml"));
}

/** Follows the links in `path`, relative to the folder `from`, which contains no link. */
function resolveLinks(repository: Repository, from: string, path: string): string | Error {
  const [ahead, done] = [path.split("/"), from.split("/").filter((name) => name !== ".")];
  const outside = () => new Error("A symbolic link must not lead out of the repository");
  let links = 0;
  for (let name = ahead.shift(); name !== undefined; name = ahead.shift()) {
    if (name === "" || name === ".") continue;
    if (name.toLowerCase() === ".git") return new Error('A ".git" folder cannot be copied');
    if (name === "..") {
      if (done.pop() === undefined) return outside();
      continue;
    }
    const target = repository.targetOf(join(...done, name));
    if (target === undefined) done.push(name);
    else if (target.startsWith("/")) return outside();
    else if (++links > MAX_LINKS) return new Error("The symbolic links form a loop");
    else ahead.unshift(...target.split("/"));
  }
  return join(".", ...done);
}

/** Maps each path below a folder to its real path, or to the reason why it cannot be copied. */
export function listStaticFiles(
  repository: Repository,
  folder: string,
): ReadonlyMap<string, string | Error> {
  const files = new Map<string, string | Error>();
  let entries = 0;
  const visit = (path: string, real: string | Error, way: readonly string[]): void => {
    const names = typeof real === "string" ? repository.namesIn(real) : undefined;
    if (typeof real !== "string" || names === undefined) files.set(path, real);
    else if (way.includes(real)) files.set(path, new Error("The symbolic links form a loop"));
    else {
      for (const name of names) {
        if (++entries > MAX_ENTRIES) return;
        visit(join(path, name), resolveLinks(repository, real, name), [...way, real]);
      }
    }
  };
  visit(folder, resolveLinks(repository, ".", folder), []);
  if (entries <= MAX_ENTRIES) return files;
  return new Map([[folder, new Error(`A files/ folder may have at most ${MAX_ENTRIES} entries`)]]);
}
