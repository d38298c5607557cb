// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The files of one commit. They exist only in memory, so no path or symbolic link can reach the
 * server's own files.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { type GitLimits, malformed, tooLarge } from "./limits.ts";
import type { GitObject } from "./pack.ts";

interface Entry {
  readonly kind: "directory" | "file" | "link" | "submodule";
  readonly id: string;
}

const KINDS: ReadonlyMap<number, Entry["kind"]> = new Map([
  [0o04, "directory"],
  [0o10, "file"],
  [0o12, "link"],
  [0o16, "submodule"],
]);

const MAX_LINKS = 16;
const MAX_PATH_LENGTH = 4096;

function pathError(code: "notFound" | "invalidArgument", path: string, fault: string): CodedError {
  return new CodedError(code, `${JSON.stringify(path)} ${fault}`);
}

/** Reads files by their path from the repository's root. */
export class Checkout {
  readonly #objects: ReadonlyMap<string, GitObject>;
  readonly #limits: GitLimits;
  readonly #root: Entry;
  readonly #trees = new Map<string, ReadonlyMap<string, Entry>>();
  #readBytes = 0;

  constructor(commit: string, objects: ReadonlyMap<string, GitObject>, limits: GitLimits) {
    const object = objects.get(commit);
    const head = object?.type === "commit" ? object.data.toString("latin1", 0, 70) : "";
    const id = /^tree ([0-9a-f]{40}|[0-9a-f]{64})\n/.exec(head)?.[1];
    if (id === undefined) throw malformed(`the pack file has no commit ${commit}`);
    this.#objects = objects;
    this.#limits = limits;
    this.#root = { kind: "directory", id };
  }

  /**
   * The sorted paths of the files and symbolic links below a directory, or the path itself if it is
   * a file. Skips submodules, and names that start with a dot.
   *
   * @param isExcluded Skips a file, or a directory, whose path then ends with a slash.
   */
  list(path: string, isExcluded?: (path: string) => boolean): string[] {
    const files: string[] = [];
    const queue = [{ name: path, entry: this.#resolve(path) }];
    const { listedEntries } = this.#limits;
    for (const { name, entry } of queue) {
      if (entry.kind === "file" || entry.kind === "link") files.push(name);
      if (entry.kind !== "directory") continue;
      for (const [childName, child] of this.#tree(entry.id)) {
        if (childName.startsWith(".")) continue;
        const childPath = name === "" ? childName : `${name}/${childName}`;
        if (childPath.length > MAX_PATH_LENGTH) throw tooLarge("a path", MAX_PATH_LENGTH);
        if (isExcluded?.(child.kind === "directory" ? `${childPath}/` : childPath)) continue;
        if (queue.push({ name: childPath, entry: child }) - 1 <= listedEntries) continue;
        throw new CodedError(
          "resourceExhausted",
          `"${path || "."}" has more than the limit of ${listedEntries} files and directories`,
        );
      }
    }
    return files.sort();
  }

  /** Whether a path leads to a file. */
  hasFile(path: string): boolean {
    try {
      return this.#resolve(path).kind === "file";
    } catch (error) {
      if (codeOf(error) === "notFound" || codeOf(error) === "invalidArgument") return false;
      throw error;
    }
  }

  /** The content of a file. Follows symbolic links within the repository. */
  read(path: string): Uint8Array {
    const { kind, id } = this.#resolve(path);
    if (kind !== "file") throw pathError("invalidArgument", path, "is not a file");
    const { fileBytes, readBytes } = this.#limits;
    // The server leaves out the files that exceed the limit, if it can.
    const data = this.#objects.get(id)?.data;
    if (data === undefined || data.length > fileBytes) {
      throw tooLarge(JSON.stringify(path), fileBytes);
    }
    this.#readBytes += data.length;
    if (this.#readBytes > readBytes) throw tooLarge("the total of the files read", readBytes);
    return data;
  }

  #resolve(path: string): Entry {
    const outside = () => pathError("invalidArgument", path, "leads outside the repository");
    if (path.startsWith("/")) throw outside();
    const parents: Entry[] = [];
    const remaining = path.split("/").reverse();
    let current = this.#root;
    let links = 0;
    for (let name; (name = remaining.pop()) !== undefined;) {
      if (name === "" || name === ".") continue;
      if (name === "..") {
        const parent = parents.pop();
        if (parent === undefined) throw outside();
        current = parent;
        continue;
      }
      const next = current.kind === "directory" ? this.#tree(current.id).get(name) : undefined;
      if (next === undefined) throw pathError("notFound", path, "does not exist in the repository");
      if (next.kind === "submodule") {
        throw pathError("invalidArgument", path, "is in a submodule, which is not fetched");
      }
      if (next.kind !== "link") {
        parents.push(current);
        current = next;
        continue;
      }
      const target = this.#objects.get(next.id)?.data;
      if (++links > MAX_LINKS || target === undefined || target.length > MAX_PATH_LENGTH) {
        throw pathError("invalidArgument", path, "has an invalid or circular symbolic link");
      }
      if (target.toString().startsWith("/")) throw outside();
      remaining.push(...target.toString().split("/").reverse());
    }
    return current;
  }

  #tree(id: string): ReadonlyMap<string, Entry> {
    const known = this.#trees.get(id);
    if (known !== undefined) return known;
    const { type, data } = this.#objects.get(id) ?? {};
    if (type !== "tree" || data === undefined) throw malformed(`the pack file has no tree ${id}`);
    const { fileBytes } = this.#limits;
    if (data.length > fileBytes) throw tooLarge("the listing of a directory", fileBytes);
    const entries = new Map<string, Entry>();
    for (let at = 0; at < data.length;) {
      const idAt = data.indexOf(0, at) + 1;
      const end = idAt + id.length / 2;
      const [, mode = "", name = ""] =
        /^([0-7]+) ([^/]+)$/.exec(data.toString("utf8", at, idAt - 1)) ?? [];
      const kind = KINDS.get(parseInt(mode, 8) >> 12);
      if (idAt === 0 || end > data.length || !kind) throw malformed(`tree ${id} is invalid`);
      entries.set(name, { kind, id: data.toString("hex", idAt, end) });
      at = end;
    }
    this.#trees.set(id, entries);
    return entries;
  }
}
