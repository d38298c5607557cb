// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects and reads the sources and the `files/` folders of one Git commit. @module */

import { basename, dirname } from "node:path/posix";
import { CodedError } from "../../../lib/base/errors.ts";
import { MAX_INLINE_MIB } from "../../destiny/modules/file_streams.ts";
import { decodeText, type Files, UNREAD } from "../../destiny/source/sources.ts";
import {
  type ContentOnDisk,
  findSizeFault,
  isStaticFile,
  isStaticFolder,
  isTestWrapper,
  listStaticFiles,
  StaticFile,
} from "../../destiny/source/static_files.ts";

/** A file or a symbolic link of a commit. */
export interface Blob {
  readonly mode: string;
  readonly id: string;
  readonly size: number;
}

/** Returns the content of each blob by its ID. */
type ReadBlobs = (blobs: readonly Blob[]) => Promise<ReadonlyMap<string, Uint8Array>>;

/** Returns the checksum of each blob by its ID, and the means to read the blob later. */
type IndexBlobs = (blobs: readonly Blob[]) => Promise<ReadonlyMap<string, ContentOnDisk>>;

const LINK = "120000";
const MAX_FILE_MIB = 4;
/** The most that stays in memory of the `files/` folders of one commit. */
const MAX_STATIC_MIB = 48;
const MAX_TARGET_LENGTH = 4096;

/** Returns the blobs by path, and the names in each folder, from the output of `ls-tree -rlz`. */
function parseListing(listing: string): [Map<string, Blob>, Map<string, Set<string>>] {
  const [blobs, folders] = [new Map<string, Blob>(), new Map<string, Set<string>>()];
  for (const line of listing.split("\0")) {
    const [, mode = "", id = "", size, file] = /^(\d+) blob (\w+) +(\d+)\t(.+)$/s.exec(line) ?? [];
    // Git itself never writes such names, but it lists them.
    if (file === undefined || /(^|\/)\.{0,2}(\/|$)/.test(file)) continue;
    blobs.set(file, { mode, id, size: Number(size) });
    for (let path = file; path !== "."; path = dirname(path)) {
      folders.set(dirname(path), (folders.get(dirname(path)) ?? new Set()).add(basename(path)));
    }
  }
  return [blobs, folders];
}

/** Returns the paths of the source files, of the `files/` folders, and of everything else. */
function selectPaths(
  blobs: ReadonlyMap<string, Blob>,
  folders: ReadonlyMap<string, ReadonlySet<string>>,
): { sources: string[]; statics: string[]; unread: string[] } {
  const found = { sources: [] as string[], statics: [] as string[], unread: [] as string[] };
  const [hasFile, ahead] = [(path: string) => blobs.has(path), ["."]];
  for (const folder of ahead) {
    for (const name of folders.get(folder) ?? []) {
      const path = folder === "." ? name : `${folder}/${name}`;
      if (/^(\.|(tests|node_modules)$)/.test(name) || isTestWrapper(path, hasFile)) {
        found.unread.push(folders.has(path) ? `${path}/` : path);
      } else if (isStaticFolder(path, hasFile)) found.statics.push(path);
      else if (folders.has(path)) ahead.push(path);
      else if (/\.(ya?ml|tmpl)$/.test(name)) found.sources.push(path);
      else found[isStaticFile(path, hasFile) ? "statics" : "unread"].push(path);
    }
  }
  return found;
}

function admit(blob: Blob | undefined): Blob | Error {
  if (blob === undefined) return new Error("The target of the symbolic link does not exist");
  return findSizeFault(blob.size) ?? blob;
}

/** Selects the blobs that are not kept in memory. */
function selectLarge(blobs: readonly Blob[]): Blob[] {
  let left = MAX_STATIC_MIB << 20;
  return blobs.filter(({ size }) => size > MAX_INLINE_MIB << 20 || (left -= size) < 0);
}

function refuseToLoad(): never {
  throw new CodedError(
    "resourceExhausted",
    `A Keeper loads files of at most ${MAX_INLINE_MIB} MiB, and ${MAX_STATIC_MIB} MiB of one repository: copy larger ones with core.file.copied`,
  );
}

function blobsOf(files: readonly (readonly [string, Blob | Error])[]): Blob[] {
  return files.flatMap(([, blob]) => blob instanceof Error ? [] : blob);
}

/** Reads a commit. A file that cannot be used is an error only for the tasks that need it. */
export async function readCommitFiles(
  listing: string,
  read: ReadBlobs,
  index: IndexBlobs,
): Promise<Files> {
  const [blobs, folders] = parseListing(listing);
  const { sources, statics, unread } = selectPaths(blobs, folders);
  const isLink = ({ mode, size }: Blob) => mode === LINK && size <= MAX_TARGET_LENGTH;
  const targets = await read(statics.length > 0 ? [...blobs.values()].filter(isLink) : []);
  const repository = {
    namesIn: (path: string) => folders.get(path),
    targetOf: (path: string) => {
      const blob = blobs.get(path);
      return blob?.mode === LINK ? new TextDecoder().decode(targets.get(blob.id)) : undefined;
    },
  };
  const copied = statics.flatMap((folder) => [...listStaticFiles(repository, folder)])
    .map(([path, real]) => [path, real instanceof Error ? real : admit(blobs.get(real))] as const);
  const texts = sources.map((path) => {
    const blob = blobs.get(path);
    if (blob && blob.mode !== LINK && blob.size <= MAX_FILE_MIB << 20) return [path, blob] as const;
    const fault = `A source in git must be a regular file of at most ${MAX_FILE_MIB} MiB`;
    return [path, new Error(fault)] as const;
  });
  const files = new Map<string, string | StaticFile | Error>(unread.map((path) => [path, UNREAD]));
  const textContents = await read(blobsOf(texts));
  for (const [path, blob] of texts) {
    files.set(
      path,
      blob instanceof Error ? blob : decodeText(textContents.get(blob.id) ?? new Uint8Array()),
    );
  }
  const distinct = [...new Map(blobsOf(copied).map((blob) => [blob.id, blob])).values()];
  const onDisk = await index(selectLarge(distinct));
  const contents = await read(distinct.filter(({ id }) => !onDisk.has(id)));
  const fileOf = ({ id, size, mode }: Blob): StaticFile =>
    new StaticFile(
      size,
      mode === "100755",
      () => contents.get(id) ?? refuseToLoad(),
      onDisk.get(id),
    );
  for (const [path, blob] of copied) files.set(path, blob instanceof Error ? blob : fileOf(blob));
  return files;
}
