// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and writes journal entries as JSON. Equal entries of several hosts are stored once. @module */

import { join } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import type { OpenRole } from "../../soulstack/destiny/modules/ansible_owed.ts";
import {
  type JournalEntry,
  type OpenEntries,
  WORK_KINDS,
} from "../../soulstack/destiny/plan/journal_entry.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import { usageError } from "../usage.ts";
import { fileNameOf } from "./host_records.ts";

/** The machines of a run, or of an entry in a private journal. */
export interface Origin {
  /** The paths of the inventories, or an empty string. */
  readonly inventory: string;
  /** The hashes of each host's address and route. */
  readonly addresses: Readonly<Record<string, string>>;
}

export type StoredEntry = JournalEntry & {
  readonly hosts: readonly string[];
  readonly origin?: Origin;
};

function areTexts(list: unknown): boolean {
  return Array.isArray(list) && list.every((each) => typeof each === "string");
}

function areSubjects(list: unknown = []): boolean {
  return Array.isArray(list) && list.every((e) => areTexts([e?.text, e?.hash, e?.written]));
}

function isEntry(entry: StoredEntry | null): boolean {
  if (entry === null) return false;
  const { kind = "onchanges", task = "", input = "", items = [], changed = [] } = entry;
  if (![entry.subjects, entry.conditional].every(areSubjects)) return false;
  const { roles = [] } = entry;
  const hasLists = (role: OpenRole) =>
    [role?.changed, role?.notified, role?.unfinished, role?.records].every(Array.isArray);
  if (!Array.isArray(roles) || !roles.every(hasLists)) return false;
  return WORK_KINDS.includes(kind) &&
    (entry.origin === undefined || entry.origin?.addresses instanceof Object) &&
    [entry.hosts, items, entry.targets ?? [], entry.triggers ?? [], [
      entry.scenario,
      entry.within,
      entry.name,
      task,
      input,
    ]].every(areTexts) &&
    Array.isArray(changed) && changed.every((each) => each?.register && areTexts(each.items ?? []));
}

function damaged(path: string, reason: string): Error {
  return usageError(
    `Cannot read the journal in "${path}" (${reason}): restore the file, or check the hosts and delete the journal`,
  );
}

export function checkEntries(path: string, list: unknown): StoredEntry[] {
  if (Array.isArray(list) && list.every(isEntry)) return list;
  throw damaged(path, "it is not a list of entries");
}

/** Reads a file that is a list of entries. `hosts` is given if the entries do not name them. */
export function readEntries(path: string, hosts?: string[]): StoredEntry[] {
  let list: unknown;
  try {
    list = JSON.parse(Deno.readTextFileSync(path));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw damaged(path, formatError(error));
  }
  return checkEntries(path, Array.isArray(list) ? list.map((each) => ({ hosts, ...each })) : list);
}

/** Returns the names in a folder, or none if it cannot be listed. */
export function listNames(folder: string): string[] {
  try {
    return [...Deno.readDirSync(folder)].map(({ name }) => name);
  } catch {
    return [];
  }
}

/** Reads the files in which 0.4.0 kept the pending tasks of each host. Returns them by path. */
export function readPendingFiles(
  folder: string,
  sids: readonly string[],
): Map<string, StoredEntry[]> {
  const byName = new Map(sids.map((sid) => [fileNameOf(sid), sid]));
  return new Map(
    listNames(folder).flatMap((file) => {
      const [, name, hash] = /^(.+)\.(\w{12})\.pending\.json$/.exec(file) ?? [];
      if (!name || !hash) return [];
      const [path, sid] = [join(folder, file), byName.get(name) ?? name];
      const origin = { inventory: "", addresses: sid === KEEPER ? {} : { [sid]: hash } };
      return [[path, readEntries(path, [sid]).map((each) => ({ ...each, origin }))] as const];
    }),
  );
}

export function byHost(stored: readonly StoredEntry[]): Map<string, readonly JournalEntry[]> {
  const entries = new Map<string, JournalEntry[]>();
  for (const { hosts, origin: _origin, ...entry } of stored) {
    for (const sid of hosts) entries.set(sid, [...entries.get(sid) ?? [], entry]);
  }
  return entries;
}

export function toStored(entries: OpenEntries): StoredEntry[] {
  const all = [...entries].flatMap(([sid, own]) => own.map((entry) => ({ sid, entry })));
  return [...Map.groupBy(all, ({ entry }) => JSON.stringify(entry))].map(([text, group]) => ({
    hosts: [...new Set(group.map(({ sid }) => sid))].sort(),
    ...JSON.parse(text),
  }));
}
