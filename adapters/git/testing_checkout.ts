// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a commit in memory, for tests that need no git server. @module */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { Checkout } from "./checkout.ts";
import { GIT_LIMITS } from "./limits.ts";
import type { GitObject } from "./pack.ts";

type Entries = readonly (readonly [path: string, content: string | Uint8Array])[];

/** A commit with these files. Equal files give an equal commit ID. */
export function commitOf(files: Readonly<Record<string, string | Uint8Array>>) {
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
  const commit = add("commit", Buffer.from(`tree ${addTree(Object.entries(files))}\n`));
  return { commit, checkout: new Checkout(commit, objects, GIT_LIMITS) };
}
