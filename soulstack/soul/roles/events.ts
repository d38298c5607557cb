// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the messages between the agent and `runner.py`. @module */

import type { TaskUse, Use } from "../../destiny/modules/ansible_differences.ts";
import type { RoleStep } from "../../destiny/modules/ansible_owed.ts";
import type { RolePlay } from "../../destiny/modules/ansible_role.ts";

/** What all roles of one `runner.py` have in common. It is an argument, and so has no secrets. */
export interface RunnerSettings {
  /** The folders of ansible-core, of the installed collections, and of the repository's files. */
  readonly core: string;
  readonly collections: readonly string[];
  readonly project: string;
  readonly hasSudo: boolean;
  /** The session's own `LC_ALL`, if it has one. Ansible gets another. */
  readonly locale: Readonly<Record<string, string>>;
}

export interface RoleRequest {
  readonly role: string;
  readonly tasksFrom: string | undefined;
  readonly vars: Readonly<Record<string, unknown>>;
  readonly play: Omit<RolePlay, "files">;
  /** The user who has logged in, if `sudo` has started the agent. */
  readonly sudoUser: string | undefined;
  readonly isDryRun: boolean;
  readonly hasSecret: boolean;
  readonly hasEarlierWork: boolean;
}

/** Identifies a task across runs, and the tasks that have included it. */
interface OfTask {
  readonly task: string;
  readonly includes: readonly string[];
  /** Whether the task has `changed_when: false`. */
  readonly isReadOnly: boolean;
}

/** A task or loop item has passed its conditions, and waits for an `Answer` before it acts. */
export interface StartEvent extends RoleStep, OfTask {
  readonly kind: "start";
  readonly name: string;
  readonly use: TaskUse;
  readonly params: readonly string[];
  readonly notify: readonly string[];
  readonly isHandler: boolean;
  /** The task's own process group. */
  readonly group: number;
}

export interface FileChange {
  readonly path: string;
  readonly before: string;
  readonly after: string;
  /** The permissions that both versions have. */
  readonly mode: number;
}

export interface ResultEvent extends OfTask {
  readonly kind: "result";
  readonly action: string;
  readonly name: string;
  readonly place: string;
  readonly status: "ok" | "skipped" | "failed" | "ignored";
  readonly isChanged: boolean;
  readonly isHandler: boolean;
  readonly output?: string;
  readonly error?: { readonly message: string; readonly stdout: string; readonly stderr: string };
  readonly warnings: readonly string[];
}

export type RoleEvent =
  | StartEvent
  | ResultEvent
  /** The role reads something that may differ on a managed host, and waits for an `Answer`. */
  | { readonly kind: "use"; readonly use: Use }
  /** The task waits for an `Answer` before a module or command, which may have a process group. */
  | { readonly kind: "act"; readonly group?: number }
  | { readonly kind: "diff" } & FileChange
  /** Ansible begins the handler that these notifications trigger. */
  | { readonly kind: "handler"; readonly names: readonly string[] }
  /** The role's tasks have ended, and the runner waits for the pending notifications. */
  | { readonly kind: "pending" }
  /** The play has ended, with or without success. */
  | { readonly kind: "end" };

export interface RoleExit {
  readonly isSuccess: boolean;
  /** The end of Ansible's own messages. */
  readonly stderr: string;
}

/** After `exit`, the runner has removed the role's files, and takes the next request. */
export type RunnerEvent = RoleEvent | { readonly kind: "exit" } & RoleExit;

export interface Answer {
  readonly refusal?: string | undefined;
  readonly notify?: readonly string[];
  /** Makes the task report a change. */
  readonly isChanged?: boolean;
}
