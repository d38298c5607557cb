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
  WHOLE_RUN,
} from "../../soulstack/destiny/plan/journal_entry.ts";
import type { RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import { replacePrivateFile } from "../replace_file.ts";
import {
  byHost,
  checkEntries,
  listNames,
  readEntries,
  readPendingFiles,
  type StoredEntry,
  toStored,
} from "./journal_format.ts";
import { openStateJournal } from "./state_file.ts";

const NAME = "journal.json";
const LOCK_POLL_MS = 100;

export interface JournalOptions extends Pick<RunSpec, "what" | "isDry"> {
  /** The caller holds its lock. */
  readonly stateFile: string | undefined;
  readonly privateFolder: string | undefined;
  readonly sids: readonly string[];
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
async function lockFolder(
  folder: string,
  { signal, note, cleanup }: JournalOptions,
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

/** Adds the pending tasks of 0.4.0 to a journal. The first write moves them there. */
function withPendingFiles(
  path: string,
  pending: Map<string, StoredEntry[]>,
  stored: readonly StoredEntry[],
  write: (entries: StoredEntry[]) => void,
): JournalFile {
  return new JournalFile(path, [...stored, ...[...pending.values()].flat()], (entries) => {
    write(entries);
    for (const file of pending.keys()) rmSync(file, { force: true });
    pending.clear();
  });
}

function readPrivate(folder: string, owners: readonly string[], isWritable: boolean): JournalFile {
  const path = join(folder, NAME);
  const stored = listNames(folder).includes(NAME) ? readEntries(path) : [];
  const file = withPendingFiles(path, readPendingFiles(folder, owners), stored, (entries) => {
    if (entries.length === 0) rmSync(path, { force: true });
    else replacePrivateFile(path, `${JSON.stringify(entries, undefined, 2)}\n`);
  });
  return isWritable ? file : new JournalFile("", toStored(file.entries), () => {});
}

/**
 * Locks and reads the journal of a run, and returns it with the entries that concern the run. A
 * private folder serves runs on any hosts, so only its entries for the given hosts do.
 */
export async function openJournal(
  options: JournalOptions,
): Promise<{ file: JournalFile; entries: OpenEntries }> {
  const { what, isDry, stateFile, privateFolder: folder = "", sids } = options;
  const owners = [KEEPER, WHOLE_RUN, ...sids];
  const select = ({ entries }: JournalFile): OpenEntries =>
    new Map(owners.filter((sid) => entries.has(sid)).map((sid) => [sid, entries.get(sid) ?? []]));
  const writes = !isDry && (!stateFile || select(readPrivate(folder, owners, false)).size > 0);
  const own = readPrivate(folder, owners, writes && await lockFolder(folder, options));
  if (stateFile === undefined || !("service" in what)) return { file: own, entries: select(own) };

  const { journal, write } = openStateJournal(stateFile, what);
  const pending = readPendingFiles(`${stateFile}.hosts`, owners);
  const file = withPendingFiles(stateFile, pending, checkEntries(stateFile, journal), write);
  // The work that runs without a state file have left moves into it.
  for (const [sid, entries] of select(own)) {
    file.update(new Map([[sid, [...file.entries.get(sid) ?? [], ...entries]]]));
    own.update(new Map([[sid, []]]));
  }
  if (!isDry) [file, own].forEach((each) => each.flush());
  return { file, entries: new Map(file.entries) };
}
