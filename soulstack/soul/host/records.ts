// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores what the agent knows about paths from one run to the next. A missing record always means
 * "unknown", so a host without a writable folder still works. A dry run keeps its records in memory.
 *
 * @module
 */

import { rmSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { hashOf } from "./disk.ts";
import { resolveParentPath } from "./files.ts";
import { type Host, pluginFolderOf } from "./host.ts";

/** `lines` and `epoch` belong to `public_lines.ts`. `owner` has the IDs that a task has set. */
type RecordKind = "lines" | "epoch" | "owner";

export interface PathRecord {
  /** Empty if there is no record. */
  readonly text: string;
  /** Replaces the record. An empty text removes it. */
  readonly write: (text: string) => void;
}

function readIfPossible(file: string): string {
  try {
    return Deno.readTextFileSync(file);
  } catch {
    return "";
  }
}

function writeIfPossible(file: string, text: string): void {
  try {
    Deno.mkdirSync(dirname(dirname(file)), { recursive: true, mode: 0o755 });
    Deno.mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    Deno.writeTextFileSync(file, text, { mode: 0o600 });
  } catch {
    // The path stays unknown.
  }
}

export async function openRecord(host: Host, kind: RecordKind, path: string): Promise<PathRecord> {
  const name = await hashOf(new TextEncoder().encode(resolveParentPath(path)));
  const file = join(pluginFolderOf(host), "records", `${name}.${kind}`);
  const { records } = host.memory;
  const stored = records.get(file) ?? readIfPossible(file);
  return {
    text: stored,
    write(text) {
      if (text === stored || !isAbsolute(file)) return;
      if (host.isDryRun) return void records.set(file, text);
      // An outdated record must not survive, so a failed removal fails the task.
      if (stored !== "") rmSync(file, { force: true });
      if (text !== "") writeIfPossible(file, text);
    },
  };
}

/** Records that a task has given an existing path this owner and group. */
export async function recordOwner(
  host: Host,
  path: string,
  uid: number,
  gid: number,
): Promise<void> {
  (await openRecord(host, "owner", path)).write(`${uid}:${gid}`);
}

/** Whether the present owner and group of a path are those that a task has given it. */
export async function hasRecordedOwner(
  host: Host,
  path: string,
  uid: number,
  gid: number,
): Promise<boolean> {
  return (await openRecord(host, "owner", path)).text === `${uid}:${gid}`;
}
