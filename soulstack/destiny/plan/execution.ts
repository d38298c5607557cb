// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the execution of a task to the journal. @module */

import type { RoleOutcome } from "../modules/ansible_owed.ts";
import type { Entry } from "./outline.ts";
import type { Iteration } from "./view.ts";

/** One execution of a task on a host. */
export interface Execution {
  readonly entry: Entry;
  readonly turn?: Iteration;
}

/** The effect that a task which was sent has had, or may have had. */
export interface Effect {
  readonly hasRun: boolean;
  readonly hasChanged: boolean;
  readonly hasSucceeded: boolean;
  /** Whether the task itself has failed, as opposed to a cancellation or a lost connection. */
  readonly hasFailed: boolean;
  /** What a role has reported, if its result has arrived. */
  readonly role?: RoleOutcome | undefined;
}

/** `excluded` means that conditions skipped the task; `missed`, that it failed or was stopped. */
export type TaskEnd = "done" | "excluded" | "untriggered" | "missed";
