// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Groups the changes of the machine store into few transactions, because a commit costs more than a
 * change: it writes about eight pages, however short a log line is.
 *
 * @module
 */

import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { nextTick } from "../../lib/base/tick.ts";
import type { MachineFile } from "./machine_file.ts";

/** Changes the database. The returned callback runs synchronously once the change can be read. */
type Change = () => (() => void) | void;

interface ChangeOptions {
  readonly records: number;
  /** The change may be acknowledged before its commit. */
  readonly mayWait: boolean;
}

/** Records per transaction, which blocks the thread for a few milliseconds. */
const RECORDS_AT_ONCE = 200;

/** After a batch with this many changes, the next one collects changes for `gatherMs`. */
const BURST = { changes: 4, gatherMs: 10 };

/** The longest time that a change waits for its commit. */
const COMMIT_AFTER_MS = 20_000;

interface Batch {
  readonly changes: Change[];
  records: number;
  mayWait: boolean;
}

/** Returns a function that runs concurrent changes as one batch. `closing` stops the timer. */
export function sharedTransactions(
  file: MachineFile,
  clock: Clock,
  closing: AbortSignal,
): (change: Change, options: ChangeOptions) => Promise<void> {
  const run = delayedCommits(file, clock, closing);
  let open: Batch | undefined;
  let last = Promise.resolve();
  let notBeforeMs = 0;
  return (change, { records, mayWait }) => {
    if (open === undefined || open.records >= RECORDS_AT_ONCE) {
      const batch: Batch = open = { changes: [], records: 0, mayWait: true };
      const gather = (): Promise<void> => {
        const hasRoom = open === batch && batch.records < RECORDS_AT_ONCE;
        const ms = hasRoom ? notBeforeMs - performance.now() : 0;
        return ms > 0 ? systemClock.sleep(ms) : nextTick();
      };
      last = last.then(gather, gather).then(() => {
        if (open === batch) open = undefined;
        for (const after of run(batch)) after?.();
        notBeforeMs = batch.changes.length < BURST.changes ? 0 : performance.now() + BURST.gatherMs;
      });
    }
    open.changes.push(change);
    open.records += records;
    open.mayWait &&= mayWait;
    return last;
  };
}

/** Returns a function that runs a batch, and commits it now or together with later ones. */
function delayedCommits(
  file: MachineFile,
  clock: Clock,
  closing: AbortSignal,
): (batch: Batch) => ReturnType<Change>[] {
  let waitingRecords = 0;
  let isScheduled = false;
  const commit = <T>(work: () => T): T => {
    // After a failure every batch commits at once, so that its writer sees the error and retries.
    waitingRecords = Infinity;
    const result = file.atomically(work);
    waitingRecords = 0;
    return result;
  };
  const commitLater = async (): Promise<void> => {
    isScheduled = true;
    await clock.sleep(COMMIT_AFTER_MS, closing);
    isScheduled = false;
    if (!closing.aborted) commit(() => {});
  };
  return ({ changes, records, mayWait }) => {
    const work = () => changes.map((change) => change());
    waitingRecords += records;
    if (!mayWait || waitingRecords >= RECORDS_AT_ONCE) return commit(work);
    if (!isScheduled) commitLater().catch(() => {/* The next batch reports the failure. */});
    return file.uncommitted(work);
  };
}
