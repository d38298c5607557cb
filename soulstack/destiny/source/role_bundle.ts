// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects and packs the files of the repository that a host needs for a role. @module */

import { Buffer } from "node:buffer";
import { join } from "node:path/posix";
import { type Findings, sourceError, type SourcePosition } from "../finding.ts";
import { type ArchivedFile, packSync } from "../modules/ansible_archive.ts";
import type { RoleBundle } from "../modules/ansible_role.ts";
import type { Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";
import {
  listRepository,
  listSharedFiles,
  MAX_PACKED_MIB,
  type SharedFile,
} from "./repository_files.ts";
import { COLLECTIONS, PLUGIN_FOLDERS, ROLES } from "./role_folders.ts";
import { readRoleFile, RoleReader } from "./role_reader.ts";
import { type RoleUses, wordsOf } from "./role_uses.ts";

const MAX_UNPACKED_MIB = 32;

/** The parts of a role or collection that no run reads. */
const UNUSED = new RegExp(
  `^(?:${COLLECTIONS}/\\w+/\\w+|(?:${COLLECTIONS}/\\w+/\\w+/)?${ROLES}/[^/]+)/(?:(?:docs|changelogs|molecule|tests)/|FILES\\.json$|CHANGELOG)`,
);

const ROLE_FOLDER = new RegExp(`^${ROLES}/[^/]+/`);

export interface PackedRole {
  readonly bundle: RoleBundle;
  readonly uses: RoleUses;
  /** Whether `uses` covers all roles that may run. */
  readonly isFullyRead: boolean;
  readonly root: string;
  /** The role's own files that have Ansible Vault. */
  readonly encrypted: readonly ArchivedFile[];
  readonly sharedFiles: readonly SharedFile[];
  /** The paths of the repository that no host gets. */
  readonly unsent: readonly string[];
}

export function hasVault({ path, bytes }: ArchivedFile): boolean {
  const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf("$ANSIBLE_VAULT;1.");
  return at === 0 ||
    at > 0 && /(?:^|\/)(?:defaults|vars|tasks|handlers|meta)\/.*\.ya?ml$/.test(path);
}

interface RoleCall {
  readonly name: string;
  readonly place: SourcePosition;
  readonly runsMain: boolean;
  /** The names in `vars`, unless an expression computes them. */
  readonly variables?: ReadonlySet<string> | undefined;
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

/** Lists the other files of the repository. A role that is not sent is one entry, as is an unused part. */
function listUnsent(
  sources: Sources,
  root: string,
  sent: ReadonlySet<string>,
  sentRoles: readonly string[],
): string[] {
  const isSentRole = (role: string) =>
    sentRoles.some((folder) => join(root, role).startsWith(`${folder}/`));
  const paths = listRepository(sources, root).filter((path) => !sent.has(path)).map((path) => {
    const role = ROLE_FOLDER.exec(path)?.[0];
    if (role !== undefined && !isSentRole(role)) return role;
    const unused = UNUSED.exec(path)?.[0];
    return unused?.endsWith("/") ? unused : path;
  });
  return [...new Set(paths)];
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
  const inventoryWords = new Set(
    ["group_vars", "host_vars"].flatMap((folder) => sources.filesBelow(join(root, folder)))
      .flatMap((path) => wordsOf(String(sources.files.get(path)))),
  );
  const reader = new RoleReader(
    sources,
    root,
    findings,
    (name) => call.variables?.has(name) !== false || inventoryWords.has(name),
  );
  reader.read(call.name, call.place, call.runsMain);
  const roles = reader.mayUseAnyRole ? [join(root, ROLES)] : [...reader.folders];
  const plugins = [COLLECTIONS, ...PLUGIN_FOLDERS].map((folder) => join(root, folder));
  const files = selectFiles(sources, root, [...roles, ...plugins], call);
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
  const sharedFiles = listSharedFiles(sources, folders);
  const sendable = new Set([...files.keys(), ...sharedFiles.flatMap(({ paths }) => paths)]);
  return {
    bundle: { archive: archive.toBase64(), collections: reader.collections },
    uses: reader.uses,
    isFullyRead: !reader.mayUseAnyRole && !reader.hasUnreadRole,
    root,
    encrypted: contents.filter((file) => isOwn(file) && hasVault(file)),
    sharedFiles,
    unsent: listUnsent(sources, root, sendable, roles),
  };
}
