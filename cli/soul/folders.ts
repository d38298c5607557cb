// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the source files of services and destinies from disk, including the destinies in folders
 * next to a service.
 *
 * @module
 */

import { basename, dirname, isAbsolute, join, relative, resolve } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { isRoot } from "../../soulstack/destiny/lint/lint.ts";
import { listDependencies } from "../../soulstack/destiny/source/definition.ts";
import { type Files, Sources, UNREAD } from "../../soulstack/destiny/source/sources.ts";
import {
  isStaticFile,
  isStaticFolder,
  isTestWrapper,
  MANIFESTS,
  type StaticFile,
} from "../../soulstack/destiny/source/static_files.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";
import { readStaticFolder } from "./static_folder.ts";

const MAX_ENTRIES = 200_000;
const MAX_FILE_MIB = 4;
const MAX_TOTAL_MIB = 256;

/** Returns file information, following symlinks, or `undefined` if the path is inaccessible. */
export function findEntry(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch {
    return undefined;
  }
}

/** Normalizes a path, making it relative to the working directory where possible. */
export function tidyPath(path: string): string {
  const near = relative(".", path) || ".";
  return near.startsWith("..") && isAbsolute(path) ? resolve(path) : near;
}

/** Returns the root folder of the service or destiny that contains the path. */
export function findRoot(path: string): string | undefined {
  for (let folder = path;; folder = join(folder, "..")) {
    if (isRoot(resolve(folder), hasFile)) return tidyPath(folder);
    if (resolve(folder) === "/") return undefined;
  }
}

function hasFile(path: string): boolean {
  return findEntry(path) !== undefined;
}

class FolderReader {
  readonly files = new Map<string, string | StaticFile | Error>();
  readonly #seen = new Set<string>();
  #entries = 0;
  #bytes = 0;

  /**
   * `way` lists the real paths of the parent folders, to detect symlink cycles. `outerRoot` is the
   * outermost service or destiny around the folder.
   */
  read(folder: string, way: readonly string[] = [], outerRoot?: string): void {
    if (this.#seen.has(folder)) return;
    this.#seen.add(folder);
    const real = Deno.realPathSync(folder);
    if (way.includes(real)) return;
    const entries = [...Deno.readDirSync(folder)];
    const hasManifest = entries.some(({ name }) => MANIFESTS.includes(name));
    const root = outerRoot ?? (hasManifest ? folder : undefined);
    const holdsSources = root !== undefined;
    for (const { name, isDirectory, isSymlink } of entries) {
      if (++this.#entries > MAX_ENTRIES || this.#bytes > MAX_TOTAL_MIB << 20) {
        throw usageError(
          `Cannot read more than ${MAX_ENTRIES} files or ${MAX_TOTAL_MIB} MiB: pass the folder of the service or destiny, not a parent folder`,
        );
      }
      const path = join(folder, name);
      const isFolder = isDirectory || isSymlink && findEntry(path)?.isDirectory === true;
      const isSkipped = name.startsWith(".") || name === "node_modules" ||
        holdsSources && name === "tests";
      if (holdsSources && !isSkipped && isStaticFolder(path, hasFile)) {
        this.#readStatic(root, path);
      } else if (isSkipped || isFolder && isTestWrapper(path, hasFile)) {
        if (holdsSources) this.files.set(isFolder ? `${path}/` : path, UNREAD);
      } else if (isFolder) {
        this.read(path, [...way, real], root);
      } else if (holdsSources) {
        if (/\.(?:ya?ml|tmpl)$/.test(name)) this.files.set(path, this.#text(path));
        else if (isStaticFile(path, hasFile)) this.#readStatic(root, path);
        else this.files.set(path, UNREAD);
      }
    }
  }

  #readStatic(root: string, path: string): void {
    for (const [file, entry] of readStaticFolder(root, path)) this.files.set(file, entry);
  }

  #text(path: string): string | Error {
    try {
      const { isFile, size } = Deno.statSync(path);
      if (!isFile || size > MAX_FILE_MIB << 20) {
        return new Error(`A source must be a regular file of at most ${MAX_FILE_MIB} MiB`);
      }
      this.#bytes += size;
      return readText(path);
    } catch (error) {
      return new Error(formatError(error));
    }
  }
}

/**
 * Reads the source files below the folders. For each destiny that a service depends on, also reads
 * `../NAME`, `../destiny-NAME` or `../../destiny/NAME`, or the destiny around a test wrapper.
 */
export function readFolders(folders: readonly string[], destinies: readonly string[]): Files {
  const reader = new FolderReader();
  for (const folder of destinies) {
    if (!findEntry(join(folder, "destiny.yml"))) {
      throw usageError(`--destiny needs a folder with destiny.yml: "${folder}" has none`);
    }
  }
  for (const folder of [...folders, ...destinies]) reader.read(folder);
  const manifests = new Map(
    [...reader.files].filter(([file, text]) =>
      basename(file) === "service.yml" && typeof text === "string"
    ),
  );
  const sources = new Sources(manifests);
  for (const folder of manifests.keys().map(dirname)) {
    if (isTestWrapper(resolve(folder), hasFile)) reader.read(tidyPath(join(folder, "..")));
    for (const { name } of listDependencies(sources, folder)) {
      const beside = [name, `destiny-${name}`, `../destiny/${name}`]
        .map((each) => tidyPath(join(folder, "..", each)))
        .find((each) => findEntry(join(each, "destiny.yml")));
      if (beside !== undefined) reader.read(beside);
    }
  }
  return reader.files;
}
