// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the step that gives the paths which an archive has created to its owner. @module */

import { lchownSync } from "node:fs";
import { join } from "node:path";
import { type Attributes, type Entry, setAttributes } from "../host/disk.ts";
import { isOtherUser } from "../host/file_steps.ts";
import { resolveParentPath } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import type { Step } from "../host/plan.ts";
import { hasRecordedOwner } from "../host/records.ts";

const MAX_NAMED_PATHS = 20;

export function describePaths(paths: readonly string[]): string {
  const rest = paths.length - MAX_NAMED_PATHS;
  return paths.slice(0, MAX_NAMED_PATHS).join(", ") + (rest > 0 ? ` and ${rest} more` : "");
}

/**
 * Returns the entries with another owner, by name. A path keeps an owner that a task has given it.
 * The owner of a directory can replace its content with symbolic links, so none is followed.
 */
export async function findOtherOwners(
  host: Host,
  dest: string,
  names: Iterable<string>,
  { uid, gid }: Attributes,
): Promise<Map<string, Entry>> {
  const found = new Map<string, Entry>();
  for (const name of (uid ?? gid) === undefined ? [] : names) {
    const path = join(dest, name);
    const now = host.files.find(path);
    if (!now || (uid ?? now.uid) === now.uid && (gid ?? now.gid) === now.gid) continue;
    if (now.kind === "special file" || resolveParentPath(path) !== path) continue;
    if (!await hasRecordedOwner(host, path, now.uid, now.gid)) found.set(name, now);
  }
  return found;
}

export function ownerSteps(
  host: Host,
  dest: string,
  entries: ReadonlyMap<string, Entry>,
  owner: Attributes,
): Step[] {
  const all = [...entries].map(([name, now]) => {
    const { uid = now.uid, gid = now.gid } = owner;
    return { path: join(dest, name), now, wanted: { ...now, uid, gid } };
  });
  return all.length === 0 ? [] : [{
    summary: `change the owner of ${describePaths(all.map(({ path }) => path))}`,
    needsRoot: all.some(({ now, wanted }) => isOtherUser(now.uid) || isOtherUser(wanted.uid)),
    act() {
      for (const { path, wanted } of all) {
        if (wanted.kind === "symbolic link") lchownSync(path, wanted.uid, wanted.gid);
        else setAttributes(path, owner);
      }
    },
    foresee: () => all.forEach(({ path, wanted }) => host.files.foresee(path, wanted)),
  }];
}
