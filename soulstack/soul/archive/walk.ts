// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Iterates over an archive and rejects entries that would escape the destination directory or
 * exceed the size limits.
 *
 * No entry is written through a symlink. A symlink's target may contain ".." only at the start, and
 * no more often than the link's depth. Together these rules keep every chain of links inside the
 * destination.
 *
 * @module
 */

import { join } from "node:path";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { parseSize } from "../../../lib/lang/size.ts";
import { failure } from "../host/failure.ts";
import type { Host } from "../host/host.ts";
import type { Params } from "../host/plan.ts";
import type { Member } from "./member.ts";
import { BLOCK, isTar } from "./tar_header.ts";

export type Archive = Params<"core.archive.extracted">;

/** The magic bytes of each format, in hex. */
const MAGIC = {
  "tar.gz": "1f8b",
  "tar.bz2": "425a68",
  "tar.xz": "fd377a585a",
  "tar.zst": "28b52ffd",
  zip: "504b0",
};
const MAX_NAME_LENGTH = 4096;

async function openArchive({ path, format }: Archive): Promise<AsyncIterable<Member>> {
  using file = Deno.openSync(path);
  const head = new Uint8Array(BLOCK);
  if (file.readSync(head) === null) throw new Error("it is empty");
  // A tar archive begins with a file name, which may look like any magic bytes.
  if (isTar(head)) format ??= "tar";
  format ??= Object.entries(MAGIC).find(([, magic]) => head.toHex().startsWith(magic))?.[0] ??
    "tar";
  return format === "zip"
    ? (await import("./zip.ts")).readZip(path)
    : (await import("./tar.ts")).readTar(path, format);
}

function partsOf(name: string): string[] {
  return name.split("/").filter((part) => part !== "" && part !== ".");
}

/** Removes leading components from a name. As in GNU tar, "." counts as a component. */
function strip(name: string, count: number): string {
  return name.split("/").filter((part) => part !== "").slice(count).join("/");
}

/** Applies `strip_components` to the entries, which may leave the destination as the name. */
async function* stripAll(members: AsyncIterable<Member>, count: number): AsyncGenerator<Member> {
  for await (const member of members) {
    const { kind, target } = member;
    const name = strip(member.name, count);
    // An unsafe name is left as it is, to be refused.
    if (count === 0 || partsOf(member.name).includes("..")) yield member;
    else if (name === "" && kind !== "other") yield { ...member, name, kind: "directory" };
    else yield { ...member, name, target: kind === "link" ? strip(target, count) : target };
  }
}

function findDanger(
  { name, kind, target }: Member,
  kinds: ReadonlyMap<string, Member["kind"]>,
): string | undefined {
  const parts = partsOf(name);
  if (name.length > MAX_NAME_LENGTH) return "has too long a name";
  if (`${name}${target}`.includes("\0")) return "has a zero byte in its name";
  if (name.startsWith("/") || parts.includes("..") || parts.length === 0 && kind !== "directory") {
    return "lies outside the destination";
  }
  if (kind === "other") return "is neither file, directory nor link";
  if (kind === "link" && kinds.get(partsOf(target).join("/")) !== "file") {
    return `is a hard link to "${target}", which is not a file in the archive`;
  }
  if (kind !== "symlink") return undefined;
  const way = partsOf(target);
  const ups = way.slice(0, way.lastIndexOf("..") + 1);
  const leaves = !/^[^/]/.test(target) || ups.length >= parts.length ||
    ups.some((part) => part !== "..");
  return leaves ? `is a link to "${target}", which may lead out of the destination` : undefined;
}

/** Calls `visit` for each entry with its normalized name, parent directories first. */
export async function walkArchive(
  archive: Archive,
  host: Host,
  visit: (member: Member) => unknown,
): Promise<void> {
  const refuse = (what: string, reason: string) =>
    failure(what, `Cannot unpack "${archive.path}": ${reason}`);
  const kinds = new Map<string, Member["kind"]>();
  let bytesLeft = parseSize(archive.max_size) ?? 0;
  let count = 0;
  async function* counted(body: Member["body"]): AsyncGenerator<Uint8Array> {
    for await (const chunk of body) {
      host.signal.throwIfAborted();
      bytesLeft -= chunk.length;
      if (bytesLeft < 0) {
        throw refuse("too_large", `it contains more than ${archive.max_size}; raise max_size`);
      }
      yield chunk;
    }
  }
  const admit = async (member: Member) => {
    const { name, kind } = member;
    if (++count > archive.max_entries) {
      throw refuse(
        "too_many",
        `it has more than ${archive.max_entries} entries; raise max_entries`,
      );
    }
    const there = name === ""
      ? kind
      : kinds.get(name) ?? host.files.find(join(archive.dest, name))?.kind ?? kind;
    if ((there === "directory") !== (kind === "directory")) {
      throw refuse("unsafe_entry", `"${name}" is a ${there} but the archive has a ${kind} there`);
    }
    kinds.set(name, kind);
    const body = counted(member.body);
    if (name !== "") await visit({ ...member, body });
    while (!(await body.next()).done);
  };
  try {
    for await (const member of stripAll(await openArchive(archive), archive.strip_components)) {
      host.signal.throwIfAborted();
      const danger = findDanger(member, kinds);
      if (danger) {
        throw refuse("unsafe_entry", `${JSON.stringify(member.name.slice(0, 300))} ${danger}`);
      }
      const parts = partsOf(member.name);
      for (let depth = 1; depth < parts.length; depth++) {
        const name = parts.slice(0, depth).join("/");
        if (kinds.get(name) !== "directory") {
          await admit({ ...member, name, kind: "directory", mode: 0o755, body: [] });
        }
      }
      await admit({ ...member, name: parts.join("/") });
    }
  } catch (error) {
    throw error instanceof CodedError ? error : refuse("unpack_failed", formatError(error));
  }
}
