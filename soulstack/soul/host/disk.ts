// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes files on the host's disk. A symbolic link in the last component of a path is
 * never followed.
 *
 * @module
 */

import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsync,
  lchownSync,
  openSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { copyExtendedAttributes } from "./extended_attributes.ts";

/** The mode, owner and group of a file. Omitted attributes are left unchanged. */
export interface Attributes {
  readonly mode?: number | undefined;
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
  /** The file to copy the ACL and extended attributes from. Requires `mode`. */
  readonly extendedFrom?: string | undefined;
}

/** File content: bytes in memory, or the path of a file on disk. */
export type Content = Uint8Array | { readonly file: string };

/** A file, directory, symbolic link or special file. */
export interface Entry {
  readonly kind: "file" | "directory" | "symbolic link" | "special file";
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly content: Content;
}

export type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/** Returns the result of `read`, or `undefined` if the path that it reads does not exist. */
export function unlessAbsent<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) {
      return undefined;
    }
    throw error;
  }
}

export function findOnDisk(path: string): Entry | undefined {
  const stat = unlessAbsent(() => Deno.lstatSync(path));
  return stat && {
    kind: stat.isFile
      ? "file"
      : stat.isDirectory
      ? "directory"
      : stat.isSymlink
      ? "symbolic link"
      : "special file",
    mode: (stat.mode ?? 0) & 0o7777,
    uid: stat.uid ?? 0,
    gid: stat.gid ?? 0,
    content: { file: path },
  };
}

export function sizeOf(content: Content): number {
  return content instanceof Uint8Array ? content.length : Deno.statSync(content.file).size;
}

export function bytesOf(content: Content): Uint8Array {
  return content instanceof Uint8Array ? content : Deno.readFileSync(content.file);
}

/** Files up to this size are read at once, which is much faster than setting up a stream. */
const SMALL_BYTES = 2 ** 20;

export async function* chunksOf(content: Content): AsyncGenerator<Uint8Array> {
  if (content instanceof Uint8Array || sizeOf(content) <= SMALL_BYTES) yield bytesOf(content);
  else yield* Deno.openSync(content.file).readable;
}

/** Returns the hash of the content, in hex. */
export async function hashOf(content: Content, algorithm = "sha256"): Promise<string> {
  if (sizeOf(content) <= SMALL_BYTES) {
    const digest = await crypto.subtle.digest(
      algorithm.replace("sha", "SHA-"),
      new Uint8Array(bytesOf(content)),
    );
    return new Uint8Array(digest).toHex();
  }
  const hash = (await import("node:crypto")).createHash(algorithm);
  for await (const chunk of chunksOf(content)) hash.update(chunk);
  return hash.digest("hex");
}

/** Sets attributes by descriptor, so that nobody can replace the file with a symlink in between. */
function giveAttributes(descriptor: number, wanted: Attributes): void {
  const now = fstatSync(descriptor);
  const { uid = now.uid, gid = now.gid, mode } = wanted;
  // Set the owner first, because chown clears the setuid and setgid bits.
  if (uid !== now.uid || gid !== now.gid) fchownSync(descriptor, uid, gid);
  if (wanted.extendedFrom !== undefined) copyExtendedAttributes(wanted.extendedFrom, descriptor);
  if (mode !== undefined) fchmodSync(descriptor, mode);
}

export function setAttributes(path: string, wanted: Attributes): void {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const descriptor = openSync(path, flags);
  try {
    giveAttributes(descriptor, wanted);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Creates a directory. Returns false if it exists, since another process may have just created it.
 */
export function makeDirectory(path: string, mode: number): boolean {
  try {
    Deno.mkdirSync(path, { mode });
    return true;
  } catch (error) {
    const isThere = error instanceof Deno.errors.AlreadyExists &&
      findOnDisk(path)?.kind === "directory";
    if (isThere) return false;
    throw error;
  }
}

/** Returns a temporary name in the same directory that programs which scan directories ignore. */
export function temporarySiblingPath(path: string): string {
  return join(dirname(path), `.soul-${crypto.randomUUID()}~`);
}

/** Removes a path recursively, if it exists. */
export function discard(path: string): void {
  unlessAbsent(() => Deno.removeSync(path, { recursive: true }));
}

/** Creates a new file, which only its owner can read until it is completely written. */
export async function writeNewFile(
  path: string,
  chunks: Chunks,
  attributes: Attributes,
  isSynced = true,
): Promise<void> {
  const descriptor = openSync(path, "wx", 0o600);
  try {
    for await (const chunk of chunks) writeFileSync(descriptor, chunk);
    giveAttributes(descriptor, attributes);
    if (isSynced) await promisify(fsync)(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Creates a symbolic link, or replaces a file or link with it atomically. */
export function replaceWithLink(path: string, target: string, { uid, gid }: Attributes = {}): void {
  const temporary = temporarySiblingPath(path);
  try {
    Deno.symlinkSync(target, temporary);
    if ((uid ?? gid) !== undefined) {
      const now = Deno.lstatSync(temporary);
      lchownSync(temporary, uid ?? now.uid ?? 0, gid ?? now.gid ?? 0);
    }
    Deno.renameSync(temporary, path);
  } finally {
    discard(temporary);
  }
}

export interface ReplaceOptions {
  readonly isSynced?: boolean;
  readonly check?: (file: string) => unknown;
  /** The path of the new file until it is complete. */
  readonly temporary?: string;
}

/**
 * Replaces a file atomically: readers see the old or the new content, never a partial file. If
 * `check` rejects the complete new file, the old file stays.
 */
export async function replaceFile(
  path: string,
  chunks: Chunks,
  attributes: Attributes,
  { isSynced = true, check, temporary = temporarySiblingPath(path) }: ReplaceOptions = {},
): Promise<void> {
  try {
    await writeNewFile(temporary, chunks, attributes, isSynced);
    await check?.(temporary);
    Deno.renameSync(temporary, path);
  } catch (error) {
    if ((error as { code?: string }).code !== "EBUSY") throw error;
    // A file that is a mount point, like /etc/hosts in a container, must be overwritten in place.
    setAttributes(path, { ...attributes, extendedFrom: undefined });
    await Deno.writeFile(path, Deno.openSync(temporary).readable);
  } finally {
    discard(temporary);
  }
}
