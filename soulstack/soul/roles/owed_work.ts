// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a role with the work that the journal says it owes, and reports what it owes afterwards.
 *
 * The journal decides what is owed. But a result can be lost, and a repeated role cannot simply run
 * all its handlers. So the host also keeps a record of each run until one succeeds, which is read
 * only if the journal asks for it.
 *
 * @module
 */

import {
  mergeOwed,
  NOTHING_OWED,
  type OpenRole,
  type OwedWork,
  type RoleJournal,
  type RoleOutcome,
} from "../../destiny/modules/ansible_owed.ts";
import type { Answer, RoleEvent } from "./events.ts";
import { RoleProgress } from "./progress.ts";

export interface RoleRecord {
  /** The request of the run. Its further attempts read the record unasked. */
  readonly request: string;
  readonly owed: OwedWork;
}

export interface RoleRecords {
  read(name: string): RoleRecord | undefined;
  write(name: string, record: RoleRecord): Promise<void>;
  remove(name: string): void;
  /** Returns the handlers that 0.6.0 or earlier has stored for the role. */
  readEarlierHandlers(): string[];
  removeEarlierHandlers(): void;
}

export class OwedWorkTracker {
  readonly #progress: RoleProgress;
  #saved = "";

  constructor(
    readonly journal: RoleJournal,
    readonly records: RoleRecords,
    readonly run: { readonly request: string; readonly isDryRun: boolean },
  ) {
    const attempt = records.read(journal.record);
    const own = [
      ...journal.own.map((each) => this.#complete(each)),
      attempt?.request === run.request ? attempt.owed : NOTHING_OWED,
    ];
    const others = new Map(
      [...Map.groupBy(journal.others, ({ subject }) => subject)]
        .map(([subject, all]) => [subject, mergeOwed(all.map((each) => this.#complete(each)))]),
    );
    this.#progress = new RoleProgress(mergeOwed(own), others);
  }

  get hasEarlierWork(): boolean {
    return this.#progress.hasEarlierWork;
  }

  /** Stores the event before the task may act, and returns the journal's part of the answer. */
  async record(event: RoleEvent): Promise<Answer> {
    const progress = this.#progress;
    progress.record(event);
    const [{ owed }, { request, isDryRun }] = [progress, this.run];
    if (!isDryRun && JSON.stringify(owed) !== this.#saved) {
      await this.records.write(this.journal.record, { request, owed });
      this.#saved = JSON.stringify(owed);
    }
    if (event.kind === "pending") return { notify: progress.due };
    return event.kind === "start" ? { isChanged: progress.countsAsChanged(event) } : {};
  }

  /** Removes the record of a run that was refused before it changed anything. */
  withdraw(): void {
    if (!this.hasEarlierWork && !this.run.isDryRun) this.records.remove(this.journal.record);
  }

  /** `fault` says why a play that has succeeded has not repaired the host. */
  finish(isSuccess: boolean): { outcome: RoleOutcome; fault?: string } {
    const [{ journal, records }, { owed, skipped, corrected }] = [this, this.#progress];
    if (!isSuccess || this.run.isDryRun) return { outcome: { owed, corrected: [] } };
    const name = skipped.unfinished[0]?.name ?? skipped.notified[0]?.handler;
    if (name !== undefined) {
      return {
        outcome: { owed: skipped, corrected: [] },
        fault: `its conditions skip "${name}", which an earlier run has not finished: ` +
          'roll back, or do the work manually and close the entries with "soulctl journal close"',
      };
    }
    const done = [...journal.own, ...journal.others.filter((e) => corrected.includes(e.subject))];
    for (const each of [journal.record, ...done.flatMap((e) => e.records)]) records.remove(each);
    if (done.some(({ isOnHost }) => isOnHost)) records.removeEarlierHandlers();
    return { outcome: { owed: { ...NOTHING_OWED, changed: owed.changed }, corrected } };
  }

  #complete(open: OpenRole): OwedWork {
    const handlers = open.isOnHost ? this.records.readEarlierHandlers() : [];
    return mergeOwed([
      open,
      ...open.records.flatMap((name) => this.records.read(name)?.owed ?? []),
      {
        ...NOTHING_OWED,
        notified: handlers.map((handler) => ({ task: "", subject: "", handler })),
      },
    ]);
  }
}
