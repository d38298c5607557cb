// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the report of a task, with secrets masked. @module */

import { type Finding, showInvisible, type SourcePosition } from "../finding.ts";
import { NARROWED_FILE } from "../modules/file_states.ts";
import type { Secrets } from "../secrets.ts";
import type { Job } from "./host_progress.ts";
import { hasFailed, type Result, type Status } from "./results.ts";

/** The result of a task on a host, with secrets masked. */
export interface TaskReport {
  readonly sid: string;
  readonly name: string;
  /** The module state, or `assert` for an assertion. */
  readonly module: string;
  /** The task's `id` or `register`. */
  readonly address: string | undefined;
  readonly place: SourcePosition;
  readonly status: Status;
  /** Whether the module failed, and `failed_when` ignored the error. */
  readonly isIgnored: boolean;
  readonly attempts: number;
  readonly notes: readonly string[];
  readonly diff: string;
  /** Set for a task with `no_log`. */
  readonly isUnlogged?: true;
  /** Set if the task was skipped because the run had failed. */
  readonly isStopped?: true;
  readonly faults: readonly Finding[];
}

/** A line about a task that is still running, with secrets masked. */
export interface ProgressReport extends Pick<TaskReport, "sid" | "name"> {
  readonly note: string;
}

export function masked(findings: readonly Finding[], secrets: Secrets): Finding[] {
  const mask = (text: string) => showInvisible(secrets.maskReport(text));
  return findings.map(({ inputPath, ...finding }) => ({
    ...finding,
    ...inputPath !== undefined && { inputPath: mask(inputPath) },
    message: mask(finding.message),
  }));
}

export function reportOf(
  sid: string,
  { entry: { task }, turn, attempts, sent, isStopped }: Job,
  result: Result,
  secrets: Secrets,
): TaskReport {
  const { status, notes = [], diff = "", faults = [] } = result;
  const { action, node } = task;
  const name = turn?.delegate ? `${task.name} (on ${turn.delegate})` : task.name;
  const ignored = hasFailed(result) ? undefined : result.fields?.["ignored_error"];
  const head = {
    sid,
    name,
    module: action.kind === "module" ? action.module : action.kind,
    address: task.register ?? node.get("id")?.text,
    place: node.place,
    status,
    isIgnored: ignored !== undefined,
    attempts,
    ...isStopped && { isStopped },
  };
  if (action.kind === "module" && action.isUnlogged) {
    return {
      ...head,
      isUnlogged: true,
      notes: [
        ...notes.filter((note) => note === `warning: ${NARROWED_FILE}`),
        ...head.isIgnored ? ["ignored error"] : [],
      ],
      diff: "",
      faults: faults.map((fault) => ({ ...fault, message: 'Hidden by "no_log"' })),
    };
  }
  const hidesDiff = status === "changed" && sent?.task.noDiff &&
    /^core\.(file|line)\./.test(sent.task.module);
  return {
    ...head,
    name: turn?.label === undefined ? name : `${name} [${secrets.mask(turn.label)}]`,
    notes: [
      ...notes.map((note) => secrets.maskReport(note)),
      ...head.isIgnored ? [`ignored error: ${secrets.maskReport(String(ignored))}`] : [],
      ...hidesDiff ? ["the diff contains a secret and is not shown"] : [],
    ],
    diff: secrets.maskReport(diff),
    faults: masked(faults, secrets),
  };
}
