// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects and packs the files of the repository that a host needs for a role. @module */

import { join } from "node:path/posix";
import { type Findings, sourceError, type SourcePosition } from "../finding.ts";
import { packSync } from "../modules/ansible_archive.ts";
import type { RoleBundle } from "../modules/ansible_role.ts";
import type { Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";
import { COLLECTIONS, ROLES } from "./role_folders.ts";
import { readRoleFile, RoleReader } from "./role_reader.ts";

/** In base64, an archive of this size fits into a request. */
const MAX_PACKED_MIB = 5;
const MAX_UNPACKED_MIB = 32;

/** The parts of a role or collection that no run reads. */
const UNUSED = new RegExp(
  `^(?:${COLLECTIONS}/\\w+/\\w+|(?:${COLLECTIONS}/\\w+/\\w+/)?${ROLES}/[^/]+)/(?:(?:docs|changelogs|molecule|tests)/|FILES\\.json$|CHANGELOG)`,
);

export type PackedRole = Pick<RoleBundle, "archive" | "collections">;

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

/**
 * Checks and packs a role with the roles that it uses. It gets all collections, because only
 * Ansible knows to which one a module's short name leads.
 *
 * @throws SourceError if the files cannot be packed.
 */
export function packRole(
  sources: Sources,
  root: string,
  call: RoleCall,
  findings: Findings,
): PackedRole {
  const reader = new RoleReader(sources, root, findings);
  reader.read(call.name, call.place, call.runsMain);
  const roles = reader.mayUseAnyRole ? [join(root, ROLES)] : reader.folders;
  const files = selectFiles(sources, root, [...roles, join(root, COLLECTIONS)], call);
  const archive = packSync(
    [...files].map(([path, file]) => ({
      path,
      bytes: readRoleFile(join(root, path), file),
      isExecutable: file.isExecutable,
    })),
  );
  if (archive.length > MAX_PACKED_MIB << 20) {
    throw tooLarge(
      call,
      `its files and collections have more than ${MAX_PACKED_MIB} MiB when compressed`,
    );
  }
  return { archive: archive.toBase64(), collections: reader.collections };
}
