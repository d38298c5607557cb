// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Lease that admits one run at a time, and keeps what the next run must know.
 *
 * No clocks are compared: a run is dead if its Lease stops changing. The holder goes on while the
 * Kubernetes API is down, because nobody can take the Lease then, and a rollback must not wait.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import { LEASE_NOTES } from "../check/apply_marks.ts";
import { attempt, type Ending, impossible, pause, type Timing } from "./ending.ts";
import type { ClusterRecords, StoredLease } from "./ports.ts";

/** `batuta apply` takes over a Lease that has not changed for this long. @limit Rollouts */
export const LEASE_EXPIRY_MS = 15_000;
const RENEW_MS = 3_000;
const WATCH_MS = 1_000;

/** The annotations of the Lease. An absent value removes one. */
export type Notes = { readonly [Name in keyof typeof LEASE_NOTES]?: string | undefined };

const NO_LEASE: StoredLease = { version: "", holder: "", renewedMs: 0, annotations: {} };

export function notesOf({ annotations }: StoredLease): Notes {
  return Object.fromEntries(
    Object.entries(LEASE_NOTES).flatMap(([name, key]) =>
      key in annotations ? [[name, annotations[key]]] : []
    ),
  );
}

function withNotes(annotations: StoredLease["annotations"], notes: Notes): Record<string, string> {
  const result = { ...annotations };
  for (const [name, key] of Object.entries(LEASE_NOTES)) {
    const value = notes[name as keyof Notes];
    if (value === undefined) delete result[key];
    else result[key] = value;
  }
  return result;
}

export async function readLease(records: ClusterRecords): Promise<StoredLease> {
  return await records.readLease() ?? NO_LEASE;
}

/** The end of a run that cannot store its Lease. */
export function withoutLease(cause: string): Ending {
  return impossible(
    `Cannot store the Lease: ${cause}. If the files repair the Kubernetes API, make sure that no ` +
      "other run is alive, and add --no-lease.",
  );
}

function heldBy({ holder }: StoredLease): Ending {
  return impossible(`Another run ${holder ? `has the Lease: ${holder}` : "has taken the Lease"}.`);
}

/**
 * Watches a Lease until it is free or has expired.
 *
 * @throws Ending if its holder is alive.
 */
export async function awaitExpiry(
  records: ClusterRecords,
  first: StoredLease,
  timing: Timing,
): Promise<StoredLease> {
  for (let ms = 0; first.holder !== "" && ms < LEASE_EXPIRY_MS; ms += WATCH_MS) {
    await pause(timing, WATCH_MS);
    const now = await readLease(records);
    if (now.holder === "") return now;
    if (now.version !== first.version) throw heldBy(now);
  }
  return first;
}

/** The Lease of this run. */
export interface HeldLease {
  /** Changes some annotations, and renews the Lease. Returns the error of a failed write. */
  renew(changes?: Notes): Promise<Error | undefined>;
  /** Frees the Lease. It can be repeated after an error. */
  release(changes: Notes): Promise<Error | undefined>;
}

interface Holder extends Timing {
  readonly identity: string;
  /** Ends the run. */
  onLost(error: unknown): void;
}

/**
 * Takes a free or expired Lease, and renews it until its release.
 *
 * @throws Ending if it has changed since it was read.
 */
export async function takeLease(
  records: ClusterRecords,
  observed: StoredLease,
  first: Notes,
  { identity, onLost, ...timing }: Holder,
): Promise<HeldLease> {
  let [stored, notes, holder] = [observed, first, identity];
  const write = async (): Promise<void> => {
    timing.signal.throwIfAborted();
    const annotations = withNotes(stored.annotations, notes);
    const renewedMs = timing.clock.nowMs();
    stored = await records.writeLease({ version: stored.version, holder, renewedMs, annotations });
  };
  const writeOwn = (): Promise<void> =>
    write().catch(async (error) => {
      if (codeOf(error) !== "conflict") throw error;
      // The reply to an earlier write may have been lost.
      const found = await readLease(records);
      if (holder === "" && found.holder !== identity) return;
      if (found.holder !== identity) throw heldBy(found);
      stored = found;
      await write();
    });
  await writeOwn();

  // Callers that arrive during a write share the next one.
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<Error | undefined> | undefined;
  const renew: HeldLease["renew"] = (changes) => {
    notes = { ...notes, ...changes };
    if (next !== undefined) return next;
    next = running.then(async () => {
      next = undefined;
      return await attempt(writeOwn()) ?? undefined;
    });
    running = next.catch(onLost);
    return next;
  };
  const released = new AbortController();
  const signal = AbortSignal.any([timing.signal, released.signal]);
  void (async () => {
    while (!signal.aborted) {
      await timing.clock.sleep(RENEW_MS, signal);
      if (!signal.aborted) await renew().catch(onLost);
    }
  })();
  return {
    renew,
    release: (changes) => {
      released.abort();
      holder = "";
      return renew(changes);
    },
  };
}
