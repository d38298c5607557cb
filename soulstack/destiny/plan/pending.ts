// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored form of the triggered tasks that a run has not finished. @module */

/** A triggered task or block that has not succeeded. It contains nothing but source text. */
export type PendingTask = {
  /** The scenario or destiny that ran last. */
  readonly scenario: string;
  /** The application of a destiny that contains the task, or an empty string. */
  readonly within: string;
  readonly name: string;
  readonly onchanges: string;
  /** Tells apart the tasks whose other fields are equal. */
  readonly ordinal: number;
};

/** Pending tasks by SID. */
export type PendingTasks = ReadonlyMap<string, readonly PendingTask[]>;
