// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interface to the stored requests and replies of runs. The Keeper instance that executes a run
 * and the instances connected to its hosts communicate through these rows.
 *
 * Each call is atomic, and a call that throws may still have taken effect. A call with a lease
 * throws `conflict` and changes nothing if the run has a newer lease.
 *
 * @module
 */

import type { Status } from "../../destiny/plan/results.ts";
import type { OpenEntries } from "../../destiny/plan/journal_entry.ts";

/** The exclusive permission to execute a run. */
export interface Lease {
  readonly run: string;
  readonly epoch: number;
}

export interface RequestKey {
  readonly run: string;
  readonly sid: string;
  readonly passage: number;
}

export function nameOf({ run, sid, passage }: RequestKey): string {
  return `${run} ${sid} ${passage}`;
}

export interface NewRequest extends RequestKey {
  /** The key of the connection that the request is sent on. */
  readonly route: string;
  readonly digest: string;
  readonly task_count: number;
  readonly delay_ms: number;
  /** The request restarts the agent, and may be sent again to another agent process. */
  readonly is_resumable: boolean;
  readonly sealed_body: string;
}

export interface OpenRequest extends RequestKey {
  readonly route: string;
  /** The agent process that the request is bound to; `null` until the request is dispatched. */
  readonly process: string | null;
  /** The time since the request was first dispatched. */
  readonly age_ms: number;
  readonly is_cancelled: boolean;
  readonly is_resumable?: boolean;
}

/**
 * The index of the reply that ends a request. Its body is empty, or says why the request was
 * abandoned.
 */
export const END = -1;

/** Returns the index of a reply with progress. These count down from `END`. */
export function progressPlace(number: number): number {
  return END - 1 - number;
}

export interface ProgressRow extends RequestKey {
  readonly number: number;
  readonly name: string;
  readonly note: string;
}

export interface Answer extends RequestKey {
  readonly place: number;
  readonly sealed_body: string;
}

/** `unsent` applies only to planned requests; the other outcomes only to dispatched requests. */
export type RequestOutcome = "answered" | "orphaned" | "unsent";

export interface TaskResult {
  readonly sid: string;
  readonly plan_index: number;
  readonly name: string;
  readonly module: string;
  readonly place: string;
  readonly status: Status;
  readonly attempts: number;
  readonly notes: readonly string[];
  readonly diff: string;
  readonly error_code: string | null;
  readonly error: string | null;
  /** The number of the last request that the host had received. */
  readonly passage: number;
  readonly no_log: boolean;
  readonly sealed_output: string | null;
}

export interface Ledger {
  /** Returns the cached secrets and the request digests that earlier drivers stored. */
  recall(
    lease: Lease,
  ): Promise<{ secrets: string | null; requests: readonly (RequestKey & { digest: string })[] }>;
  /** Returns the replies that have not been read under this lease. */
  hear(lease: Lease): Promise<readonly Answer[]>;
  pinSecrets(lease: Lease, sealed: string): Promise<void>;
  /** Stores the requests and task results that are new, and replaces the journal entries. */
  plan(
    lease: Lease,
    requests: readonly NewRequest[],
    results: readonly TaskResult[],
    journal: OpenEntries,
    progress?: readonly ProgressRow[],
  ): Promise<void>;
  /** Lists the requests that are due and, with `withDispatched`, those that are still in flight. */
  listOpen(withDispatched: boolean): Promise<readonly OpenRequest[]>;
  /**
   * Binds requests to an agent process, permanently unless they are resumable. Returns the open ones
   * that are now bound to it.
   */
  dispatch(
    claims: readonly (RequestKey & { process: string })[],
  ): Promise<readonly (RequestKey & { route: string; attempt: number; sealed_body: string })[]>;
  /** Stores replies. Ignores duplicates and replies to a request that has ended. */
  answer(answers: readonly Answer[], outcome: RequestOutcome, lease?: Lease): Promise<void>;
}
