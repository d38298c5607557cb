// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a commit in memory from files that were not fetched. @module */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { Checkout } from "./checkout.ts";
import { GIT_LIMITS } from "./limits.ts";
import type { GitObject } from "./pack.ts";

type Entries = readonly (readonly [path: string, content: string | Uint8Array])[];

const MAX_DEPTH = 64;

function checkPath(path: string): void {
  const names = path.split("/");
  if (names.length <= MAX_DEPTH && !names.some((name) => /^\.{0,2}$|\0/.test(name))) return;
  throw new CodedError(
    "invalidArgument",
    `${JSON.stringify(path.slice(0, 200))} is not a path from the repository's root`,
  );
}

/**
 * A commit with these files. Equal files give an equal commit ID.
 *
 * @throws CodedError `invalidArgument` for a path that git could not store.
 */
export function buildCommit(files: Entries): { commit: string; checkout: Checkout } {
  for (const [path] of files) checkPath(path);
  const objects = new Map<string, GitObject>();
  const add = (type: GitObject["type"], data: Buffer): string => {
    const id = createHash("sha1").update(type).update(data).digest("hex");
    objects.set(id, { type, data });
    return id;
  };
  const addTree = (entries: Entries): string => {
    const parts = [...Map.groupBy(entries, ([path]) => path.split("/")[0] ?? "")].flatMap(
      ([name, below]) => {
        const content = below.find(([path]) => path === name)?.[1];
        const id = content === undefined
          ? addTree(below.map(([path, content]) => [path.slice(name.length + 1), content]))
          : add("blob", Buffer.from(content));
        return [
          Buffer.from(`${content === undefined ? 40000 : 100644} ${name}\0`),
          Buffer.from(id, "hex"),
        ];
      },
    );
    return add("tree", Buffer.concat(parts));
  };
  const commit = add("commit", Buffer.from(`tree ${addTree(files)}\n`));
  return { commit, checkout: new Checkout(commit, objects, GIT_LIMITS) };
}
