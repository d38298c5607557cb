// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads a folder on disk as a git source reads its path. @module */

import { existsSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { CodedError, detailOf, formatError } from "../../lib/base/errors.ts";
import { patternsOf } from "../../resources/git_sources/git_source.ts";
import {
  classifyFile,
  type FileContent,
  type Folder,
  selectFiles,
} from "../../resources/templates/folder.ts";
import { isStandardInput, readBytes } from "../input_file.ts";
import { HOST, inHome } from "../platform.ts";
import { usageError } from "../usage.ts";

/** The options `--include` and `--exclude`. */
export interface PatternOptions {
  readonly include?: readonly string[] | undefined;
  readonly exclude?: readonly string[] | undefined;
}

/** A YAML file, and the folder that the user has named. */
export type FolderFile = FileContent & { readonly path: string; readonly folder: string };

/** The files below a directory. Like git, it does not follow a symbolic link to a directory. */
export function openFolder(root: string): Folder {
  const list: Folder["list"] = (path, isExcluded) =>
    [...Deno.readDirSync(join(root, path))].flatMap(({ name, isDirectory, isFile, isSymlink }) => {
      const child = path === "" ? name : `${path}/${name}`;
      if (name.startsWith(".") || isExcluded?.(isDirectory ? `${child}/` : child)) return [];
      return isDirectory ? list(child, isExcluded) : isFile || isSymlink ? child : [];
    }).sort();
  return { list };
}

/** Refuses patterns that would select nothing, because a named file is always read. */
export function checkPatterns(
  { file, include = [], exclude = [] }: PatternOptions & { readonly file: readonly string[] },
): void {
  if (include.length + exclude.length === 0) return;
  // A path that does not exist has its own error.
  const isFile = (path: string): boolean =>
    isStandardInput(path) || statSync(path, { throwIfNoEntry: false })?.isDirectory() === false;
  if (!file.every(isFile)) return;
  throw usageError(
    `--${
      include.length > 0 ? "include" : "exclude"
    } selects the files of a directory, but -f names ` +
      "only files; name their directory, or only the files to read",
  );
}

/** The YAML files of a folder. Warns of those that are not YAML and seem to belong to another tool. */
export function readFolder(
  folder: string,
  { include = [], exclude = [] }: PatternOptions,
): FolderFile[] {
  const selection = { path: "", include: patternsOf(include), exclude: patternsOf(exclude) };
  return selectFiles(openFolder(folder), selection).flatMap((name) => {
    const path = join(folder, name);
    const bytes = readBytes(path);
    try {
      return { ...classifyFile(bytes, path), path, folder };
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      // Unlike a source, a command has no record that the file has never defined a cluster.
      if (!detailOf(error, "isUnrelated") || detailOf(error, "isEncrypted")) {
        const advice = "correct the file, or pass --exclude";
        throw usageError(`Cannot read ${JSON.stringify(path)}: ${formatError(error)}; ${advice}`);
      }
      console.error(`batuta: skipping ${path}, which is not valid YAML`);
      return [];
    }
  });
}

/** The root of the git repository that has a directory. A home directory counts as none. */
export function findRepository(directory: string): string | undefined {
  const home = inHome(HOST);
  for (let path = resolve(directory); path !== dirname(path); path = dirname(path)) {
    if (home !== undefined && path === resolve(home)) return undefined;
    if (existsSync(join(path, ".git"))) return path;
  }
  return undefined;
}
