// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects and packs the files of the repository that a host needs for a role. @module */

import { Buffer } from "node:buffer";
import { join, relative } from "node:path/posix";
import { type Findings, sourceError, type SourcePosition } from "../finding.ts";
import { type ArchivedFile, packSync } from "../modules/ansible_archive.ts";
import type { RoleBundle } from "../modules/ansible_role.ts";
import type { Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";
import { COLLECTIONS, ROLES } from "./role_folders.ts";
import { readRoleFile, RoleReader } from "./role_reader.ts";
import type { RoleUses } from "./role_uses.ts";

/** In base64, an archive of this size fits into a request. */
export const MAX_PACKED_MIB = 5;
const MAX_UNPACKED_MIB = 32;

/** The parts of a role or collection that no run reads. */
const UNUSED = new RegExp(
  `^(?:${COLLECTIONS}/\\w+/\\w+|(?:${COLLECTIONS}/\\w+/\\w+/)?${ROLES}/[^/]+)/(?:(?:docs|changelogs|molecule|tests)/|FILES\\.json$|CHANGELOG)`,
);

/** One file or folder directly in the repository's `files/`. */
export interface SharedFile {
  readonly name: string;
  /** Returns the files by their path, or `undefined` if they are too large for a request. */
  readonly read: () => readonly ArchivedFile[] | undefined;
}

export interface PackedRole {
  readonly bundle: RoleBundle;
  readonly uses: RoleUses;
  /** Whether `uses` covers all roles that may run. */
  readonly isFullyRead: boolean;
  readonly root: string;
  /** The role's own files that have Ansible Vault. */
  readonly encrypted: readonly ArchivedFile[];
  readonly sharedFiles: readonly SharedFile[];
}

export function hasVault({ path, bytes }: ArchivedFile): boolean {
  const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf("$ANSIBLE_VAULT;1.");
  return at === 0 || at > 0 && /\/(?:defaults|vars|tasks|handlers|meta)\/.*\.ya?ml$/.test(path);
}

interface RoleCall {
  readonly name: string;
  readonly place: SourcePosition;
  readonly runsMain: boolean;
}

function tooLarge({ name, place }: RoleCall, fault: string): Error {
  return sourceError(
    place,
    "limit_exceeded",
    `Role "${name}" is too large, because ${fault}: copy large files with core.file.copied, and pin large collections in requirements.yml instead of committing them`,
  );
}

function selectFiles(
  sources: Sources,
  root: string,
  folders: readonly string[],
  call: RoleCall,
): Map<string, StaticFile> {
  const files = new Map<string, StaticFile>();
  for (const source of folders.flatMap((folder) => sources.filesBelow(folder))) {
    const [path, file] = [
      root === "." ? source : source.slice(root.length + 1),
      sources.files.get(source),
    ];
    if (UNUSED.test(path)) continue;
    if (file instanceof Error) {
      throw sourceError(call.place, "io_error", `Cannot read "${source}": ${file.message}`);
    }
    if (!(file instanceof StaticFile)) continue;
    if (file.size > MAX_PACKED_MIB << 20) {
      throw tooLarge(call, `"${source}" has more than ${MAX_PACKED_MIB} MiB`);
    }
    files.set(path, file);
  }
  if (files.values().reduce((sum, { size }) => sum + size, 0) <= MAX_UNPACKED_MIB << 20) {
    return files;
  }
  throw tooLarge(call, `its files and collections have more than ${MAX_UNPACKED_MIB} MiB`);
}

/** `folders` are searched in order, as for `core.file.copied`. */
function listSharedFiles(sources: Sources, folders: readonly string[]): SharedFile[] {
  const paths = new Map(
    folders.toReversed().flatMap((folder) =>
      sources.filesBelow(join(folder, "files")).map((source) => [relative(folder, source), source])
    ),
  );
  return [...Map.groupBy(paths, ([path]) => path.split("/")[1] ?? "")].map(([name, own]) => ({
    name,
    read() {
      const files = own.flatMap(([path, source]) => {
        const file = sources.files.get(source);
        return file instanceof StaticFile ? { path, source, file } : [];
      });
      const size = files.reduce((sum, { file }) => sum + (file.onDisk ? Infinity : file.size), 0);
      if (files.length < own.length || size > MAX_PACKED_MIB << 20) return undefined;
      return files.map(({ path, source, file }) => ({
        path,
        bytes: readRoleFile(source, file),
        isExecutable: file.isExecutable,
      }));
    },
  }));
}

/**
 * Checks and packs a role with the roles that it uses. It gets all collections, because only
 * Ansible knows to which one a module's short name leads.
 *
 * @throws SourceError if the files cannot be packed.
 */
export function packRole(
  sources: Sources,
  folders: readonly string[],
  call: RoleCall,
  findings: Findings,
): PackedRole {
  const root = folders.at(-1) ?? ".";
  const reader = new RoleReader(sources, root, findings);
  reader.read(call.name, call.place, call.runsMain);
  const roles = reader.mayUseAnyRole ? [join(root, ROLES)] : reader.folders;
  const files = selectFiles(sources, root, [...roles, join(root, COLLECTIONS)], call);
  const contents = [...files].map(([path, file]) => ({
    path,
    bytes: readRoleFile(join(root, path), file),
    isExecutable: file.isExecutable,
  }));
  const archive = packSync(contents);
  if (archive.length > MAX_PACKED_MIB << 20) {
    throw tooLarge(
      call,
      `its files and collections have more than ${MAX_PACKED_MIB} MiB when compressed`,
    );
  }
  const isOwn = ({ path }: ArchivedFile) =>
    reader.folders.values().some((folder) => join(root, path).startsWith(`${folder}/`));
  return {
    bundle: { archive: archive.toBase64(), collections: reader.collections },
    uses: reader.uses,
    isFullyRead: !reader.mayUseAnyRole && !reader.hasUnreadRole,
    root,
    encrypted: contents.filter((file) => isOwn(file) && hasVault(file)),
    sharedFiles: listSharedFiles(sources, folders),
  };
}
