// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the files beside the roles, which Ansible would find beside the playbook. @module */

import { join, relative } from "node:path/posix";
import type { ArchivedFile } from "../modules/ansible_archive.ts";
import { SEARCHED_FOLDERS } from "./role_folders.ts";
import { readRoleFile } from "./role_reader.ts";
import type { Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";

/** In base64, an archive of this size fits into a request. */
export const MAX_PACKED_MIB = 5;
const MAX_LISTED_NAMES = 1000;

/** A file or folder directly in `files/`, or one file below `templates/` or `vars/`. */
export interface SharedFile {
  readonly path: string;
  /** The paths of all files in it. */
  readonly paths: readonly string[];
  /** Returns the files, or `undefined` if they are unreadable or too large for a request. */
  readonly read: () => readonly ArchivedFile[] | undefined;
}

/** The path of a file beside the playbook, and its path among the sources. */
type Origin = readonly [path: string, source: string];

function toStatic(file: string | StaticFile | Error | undefined): StaticFile | undefined {
  if (typeof file !== "string") return file instanceof StaticFile ? file : undefined;
  const bytes = new TextEncoder().encode(file);
  return new StaticFile(bytes.length, false, () => bytes);
}

function sharedFileOf(sources: Sources, path: string, origins: readonly Origin[]): SharedFile {
  return {
    path,
    paths: origins.map(([path]) => path),
    read() {
      const files = origins.flatMap(([path, source]) => {
        const file = toStatic(sources.files.get(source));
        return file ? { path, source, file } : [];
      });
      const size = files.reduce((sum, { file }) => sum + (file.onDisk ? Infinity : file.size), 0);
      if (files.length < origins.length || size > MAX_PACKED_MIB << 20) return undefined;
      return files.map(({ path, source, file }) => ({
        path,
        bytes: readRoleFile(source, file),
        isExecutable: file.isExecutable,
      }));
    },
  };
}

/** `folders` are searched in order for `files/`, as for `core.file.copied`. The last is the root. */
export function listSharedFiles(sources: Sources, folders: readonly string[]): SharedFile[] {
  const originsIn = (folder: string, name: string): Origin[] =>
    sources.filesBelow(join(folder, name)).map((source) => [relative(folder, source), source]);
  const copied = new Map(folders.toReversed().flatMap((folder) => originsIn(folder, "files")));
  const searched = SEARCHED_FOLDERS.flatMap((name) => originsIn(folders.at(-1) ?? ".", name));
  return [
    ...Map.groupBy(copied, ([path]) => path.split("/", 2).join("/")),
    ...Map.groupBy(searched, ([path]) => path),
  ].map(([path, origins]) => sharedFileOf(sources, path, origins));
}

/** Returns the paths of all files below the root. That of an unlisted folder ends with a slash. */
export function listRepository(sources: Sources, root: string): string[] {
  const prefix = root === "." ? "" : `${root}/`;
  const unread = sources.unread.filter((path) =>
    path.startsWith(prefix) && path !== prefix && !/^(?:\.\.)?\//.test(path.slice(prefix.length))
  );
  return [...sources.filesBelow(root), ...unread].map((path) => path.slice(prefix.length))
    .filter((path) => !path.startsWith("../"));
}

/** Replaces the files of the largest folders by these folders, until the list fits into a request. */
export function shortenListing(paths: readonly string[]): string[] {
  const groups = [...Map.groupBy(new Set(paths), (path) => /^[^/]*\/?/.exec(path)?.[0] ?? "")]
    .sort(([, a], [, b]) => a.length - b.length);
  let room = MAX_LISTED_NAMES;
  return groups.flatMap(([top, own]) => (room -= own.length) >= 0 ? own : top).sort();
}
