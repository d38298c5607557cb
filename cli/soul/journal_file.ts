// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the journal of `soulctl apply`: in the state file, or else in the operator's private folder.
 *
 * @module
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import {
  describeEntries,
  type JournalEntry,
  type OpenEntries,
} from "../../soulstack/destiny/plan/journal_entry.ts";
import type { Operation, RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import { replacePrivateFile } from "../replace_file.ts";
import {
  byHost,
  checkEntries,
  listNames,
  type Origin,
  readEntries,
  readPendingFiles,
  type StoredEntry,
  toStored,
} from "./journal_format.ts";
import { splitByOrigin, withOrigin } from "./journal_origin.ts";
import { openStateJournal } from "./state_file.ts";

const NAME = "journal.json";
const LOCK_POLL_MS = 100;

export interface JournalOptions extends Pick<RunSpec, "what" | "isDry"> {
  /** The caller holds its lock. */
  readonly stateFile: string | undefined;
  readonly privateFolder: string | undefined;
  readonly origin: Origin;
  readonly signal: AbortSignal;
  readonly note: (message: string) => void;
  /** Releases the lock of the private folder. */
  readonly cleanup: AsyncDisposableStack;
}

/** The entries of one file. Writes are batched: only new work must be stored before a request. */
export class JournalFile {
  readonly #path: string;
  readonly #entries: Map<string, readonly JournalEntry[]>;
  readonly #write: (entries: StoredEntry[]) => void;
  #hasChanges = false;
  #hasNewWork = false;

  constructor(
    path: string,
    stored: readonly StoredEntry[],
    write: (entries: StoredEntry[]) => void,
  ) {
    [this.#path, this.#entries, this.#write] = [path, byHost(stored), write];
  }

  get entries(): OpenEntries {
    return this.#entries;
  }

  /** Replaces the entries of some hosts in memory. */
  update(changes: OpenEntries): void {
    for (const [sid, entries] of changes) {
      const known = new Set(this.#entries.get(sid)?.map((each) => JSON.stringify(each)));
      this.#hasNewWork ||= entries.some((each) => !known.has(JSON.stringify(each)));
      this.#hasChanges ||= this.#hasNewWork || entries.length !== known.size;
      this.#entries.set(sid, entries);
    }
  }

  /** Whether a crash would lose work. An entry that is closed late only repeats work. */
  get hasNewWork(): boolean {
    return this.#hasNewWork;
  }

  flush(): void {
    if (this.#hasChanges) this.#write(toStored(this.#entries));
    this.#hasChanges = this.#hasNewWork = false;
  }

  /** Returns the lines that say which entries are open, and where they are stored. */
  describe(): string[] {
    const lines = describeEntries(this.#entries).map((line) => `  ${line}`);
    const head = this.#path
      ? `The journal in "${this.#path}" has open work:`
      : "This open work is not stored:";
    return lines.length > 0 ? [head, ...lines] : [];
  }
}

/** Waits for the lock of a private folder. Returns false if the folder is not writable. */
export async function lockFolder(
  folder: string,
  { signal, note, cleanup }: Pick<JournalOptions, "signal" | "note" | "cleanup">,
): Promise<boolean> {
  let lock: Deno.FsFile;
  try {
    if (folder === "") throw new Error("HOME is not set");
    Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
    lock = cleanup.use(Deno.openSync(join(folder, `${NAME}.lock`), { create: true, write: true }));
  } catch (error) {
    console.error(
      `warning: open work is not remembered (${
        formatError(error)
      }): set XDG_STATE_HOME to a writable folder`,
    );
    return false;
  }
  for (let isFirst = true; !lock.tryLockSync(true); isFirst = false) {
    if (isFirst) note(`Waiting for another run, which has locked the journal in "${folder}"`);
    await systemClock.sleep(LOCK_POLL_MS, signal);
    if (signal.aborted) {
      throw new CodedError("aborted", "The run was interrupted before any change");
    }
  }
  return true;
}

/** The content of a journal file, and the function that replaces it. */
export interface Storage {
  readonly stored: readonly StoredEntry[];
  readonly write: (entries: StoredEntry[]) => void;
}

/** Adds the pending tasks of 0.4.0 in a folder to a journal. The first write moves them there. */
function withPendingFiles(
  folder: string,
  { addresses }: Origin,
  { stored, write }: Storage,
): Storage {
  const pending = readPendingFiles(folder, [KEEPER, ...Object.keys(addresses)]);
  return {
    stored: [...stored, ...[...pending.values()].flat()],
    write(entries) {
      write(entries);
      for (const file of pending.keys()) rmSync(file, { force: true });
      pending.clear();
    },
  };
}

export function openStateStorage(stateFile: string, origin: Origin, owner?: Operation): Storage {
  const { journal, write } = openStateJournal(stateFile, owner);
  return withPendingFiles(`${stateFile}.hosts`, origin, {
    stored: checkEntries(stateFile, journal),
    write,
  });
}

export function openPrivateStorage(folder: string, origin: Origin): Storage {
  const path = join(folder, NAME);
  return withPendingFiles(folder, origin, {
    stored: listNames(folder).includes(NAME) ? readEntries(path) : [],
    write(entries) {
      if (entries.length === 0) rmSync(path, { force: true });
      else replacePrivateFile(path, `${JSON.stringify(entries, undefined, 2)}\n`);
    },
  });
}

/** A private folder serves runs on any machines. The entries of the `others` stay as they are. */
function readPrivate(
  folder: string,
  origin: Origin,
  isWritable: boolean,
): { file: JournalFile; others: StoredEntry[] } {
  const [path, { stored, write }] = [join(folder, NAME), openPrivateStorage(folder, origin)];
  const { own, others } = splitByOrigin(stored, origin);
  const file = new JournalFile(isWritable ? path : "", own, (entries) => {
    if (isWritable) write([...others, ...entries.map((each) => withOrigin(each, origin))]);
  });
  return { file, others };
}

function describeOthers(folder: string, others: readonly StoredEntry[]): string[] {
  return [...Map.groupBy(others, ({ origin }) => origin?.inventory)].flatMap(([inventory, own]) => [
    `The journal in "${folder}" has open work for ${
      inventory ? `other hosts, from "${inventory}"` : "hosts at other addresses"
    }, which this run leaves open:`,
    ...describeEntries(byHost(own)).map((line) => `  ${line}`),
  ]);
}

/** Locks and reads the journal of a run, and returns it with its entries at the start. */
export async function openJournal(
  options: JournalOptions,
): Promise<{ file: JournalFile; entries: OpenEntries }> {
  const { what, isDry, stateFile, privateFolder: folder = "", origin, note } = options;
  const writes = !isDry && (!stateFile || readPrivate(folder, origin, false).file.entries.size > 0);
  const { file: own, others } = readPrivate(
    folder,
    origin,
    writes && await lockFolder(folder, options),
  );
  for (const line of describeOthers(folder, others)) note(line);
  if (stateFile === undefined || !("service" in what)) {
    return { file: own, entries: new Map(own.entries) };
  }

  const { stored, write } = openStateStorage(stateFile, origin, what);
  const file = new JournalFile(stateFile, stored, write);
  // The work that runs without a state file have left moves into it.
  for (const [sid, entries] of own.entries) {
    file.update(new Map([[sid, [...file.entries.get(sid) ?? [], ...entries]]]));
    own.update(new Map([[sid, []]]));
  }
  if (!isDry) [file, own].forEach((each) => each.flush());
  return { file, entries: new Map(file.entries) };
}
