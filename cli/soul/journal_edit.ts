// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists and closes the journal entries of `soulctl apply`. It reads no task, and contacts no host. @module */

import { join } from "node:path";
import { listedNames } from "../../lib/base/words.ts";
import {
  type ListedEntry,
  listedEntryOf,
  selectToClose,
} from "../../soulstack/destiny/plan/journal_listing.ts";
import { usageError } from "../usage.ts";
import { findEntry, findRoot, tidyPath } from "./folders.ts";
import { privateFolderNamed } from "./host_records.ts";
import { readMapFile } from "./input_values.ts";
import { lockFolder, openPrivateStorage, openStateStorage, type Storage } from "./journal_file.ts";
import type { StoredEntry } from "./journal_format.ts";
import { originOf } from "./journal_origin.ts";
import { lockState } from "./state_file.ts";

/** A state file, or else the sources and options of the runs that had none. */
export interface JournalPlace {
  readonly state?: string;
  readonly folder?: string;
  readonly name?: string;
  readonly inventory?: readonly string[];
}

function readText(path: string, key: string): string | undefined {
  return findEntry(path) && readMapFile(path)?.get(key)?.text;
}

function findPrivateFolder({ folder = "", name }: JournalPlace): string {
  const root = (findEntry(folder) && findRoot(tidyPath(folder))) ?? folder;
  const [service, destiny] = ["service.yml", "destiny.yml"].map((file) =>
    readText(join(root, file), "name")
  );
  const names = service ? [service, name ?? service] : destiny && [destiny];
  if (!names) {
    throw usageError(
      `Cannot find the journal of "${folder}": pass a folder that contains service.yml or destiny.yml`,
    );
  }
  const path = privateFolderNamed(names);
  if (path === undefined) throw usageError("Cannot find your journal: set HOME or XDG_STATE_HOME");
  return path;
}

function checkStateFile(path: string): string {
  if (readText(path, "service") !== undefined) return path;
  throw usageError(
    `"${path}" is not a state file: pass the file that "soulctl apply --state" used`,
  );
}

function openStorage(place: JournalPlace): Storage {
  return place.state === undefined
    ? openPrivateStorage(findPrivateFolder(place), originOf([]))
    : openStateStorage(checkStateFile(place.state), originOf([]));
}

/** Returns each entry with each of its hosts that the options select. */
function select(
  stored: readonly StoredEntry[],
  { inventory: paths }: JournalPlace,
  host: string | undefined,
): { sid: string; entry: StoredEntry }[] {
  const missing = paths?.find((path) => !findEntry(path));
  if (missing !== undefined) throw usageError(`Cannot find the inventory "${missing}"`);
  const { inventory } = originOf([], paths);
  const all = stored.filter(({ origin }) => !paths || origin?.inventory === inventory)
    .flatMap((entry) => entry.hosts.map((sid) => ({ sid, entry })));
  if (host === undefined) return all.sort((a, b) => a.sid.localeCompare(b.sid));
  const exact = all.filter(({ sid }) => sid === host);
  return exact.length > 0
    ? exact
    : all.filter(({ sid }) => sid.toLowerCase() === host.toLowerCase());
}

export function listStoredEntries(
  place: JournalPlace,
  host?: string,
): (ListedEntry & { inventory: string | undefined })[] {
  return select(openStorage(place).stored, place, host)
    .map(({ sid, entry }) => ({
      ...listedEntryOf(sid, entry),
      inventory: entry.origin?.inventory,
    }));
}

/** Closes entries of one host, by default all of them, and returns them. */
export async function closeStoredEntries(
  place: JournalPlace,
  host: string,
  ids?: readonly string[],
): Promise<ListedEntry[]> {
  await using cleanup = new AsyncDisposableStack();
  const { signal } = new AbortController();
  if (place.state !== undefined) cleanup.use(lockState(checkStateFile(place.state)));
  else await lockFolder(findPrivateFolder(place), { signal, cleanup, note: console.error });
  const { stored, write } = openStorage(place);
  const own = select(stored, place, host);
  const sid = own[0]?.sid ?? host;
  const closed = selectToClose(sid, own.map(({ entry }) => entry), ids);
  if (typeof closed === "string") throw usageError(closed);
  const machines = new Set(
    closed.values().map(({ origin }) => origin?.inventory || `address ${origin?.addresses[sid]}`),
  );
  if (place.state === undefined && machines.size > 1) {
    throw usageError(
      `"${sid}" names several machines (${
        listedNames([...machines])
      }): add --inventory, or use "soulctl apply --close-entries"`,
    );
  }
  write(stored.flatMap((entry) => {
    const hosts = entry.hosts.filter((each) => each !== sid || !closed.has(entry));
    return hosts.length > 0 ? { ...entry, hosts } : [];
  }));
  return [...closed].map((entry) => listedEntryOf(sid, entry));
}
