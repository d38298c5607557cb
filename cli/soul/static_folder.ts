// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists a `files/` folder on disk. The content of a file is read when a task needs it. @module */

import { join, relative } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { MAX_INLINE_MIB } from "../../soulstack/destiny/modules/file_streams.ts";
import {
  createSha256,
  findSizeFault,
  listStaticFiles,
  type Repository,
  StaticFile,
} from "../../soulstack/destiny/source/static_files.ts";

function findInfo(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.lstatSync(path);
  } catch {
    return undefined;
  }
}

function hashFile(path: string): string {
  using file = Deno.openSync(path);
  const [hash, buffer] = [createSha256(), new Uint8Array(1 << 20)];
  for (let count = file.readSync(buffer); count !== null; count = file.readSync(buffer)) {
    hash.update(buffer.subarray(0, count));
  }
  return hash.digest("hex");
}

function fileAt(path: string): StaticFile | Error {
  const info = findInfo(path);
  if (!info?.isFile) return new Error("It must be a regular file, or a link to an existing one");
  const isExecutable = ((info.mode ?? 0) & 0o100) !== 0;
  const onDisk = info.size > MAX_INLINE_MIB << 20
    ? { sha256: () => hashFile(path), open: () => Deno.open(path), offset: 0 }
    : undefined;
  return findSizeFault(info.size) ??
    new StaticFile(info.size, isExecutable, () => Deno.readFileSync(path), onDisk);
}

/** Returns the files below `folder` by path. Symbolic links must stay inside `root`. */
export function readStaticFolder(root: string, folder: string): [string, StaticFile | Error][] {
  const real = Deno.realPathSync(root);
  const repository: Repository = {
    namesIn: (path) =>
      findInfo(join(real, path))?.isDirectory
        ? [...Deno.readDirSync(join(real, path))].map(({ name }) => name)
        : undefined,
    targetOf: (path) =>
      findInfo(join(real, path))?.isSymlink ? Deno.readLinkSync(join(real, path)) : undefined,
  };
  try {
    return [...listStaticFiles(repository, relative(root, folder))].map(([path, found]) => [
      join(root, path),
      found instanceof Error ? found : fileAt(join(real, found)),
    ]);
  } catch (error) {
    return [[folder, new Error(formatError(error))]];
  }
}
