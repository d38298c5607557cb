// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Turns the task event that an agent reported into the task's result, by evaluating `changed_when`,
 * then `failed_when`, then `until`.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import {
  type RenderedTask,
  type TaskEvent,
  TaskStatus,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { renderCell, renderCells } from "../expression/cell.ts";
import { evaluateCondition, placeOf } from "../expression/expression.ts";
import { redactCell, redactCells } from "../expression/redact_cell.ts";
import { extend, type Scope, valueIn } from "../expression/scope.ts";
import { findingsOf, sourceError, type SourcePosition } from "../finding.ts";
import { checkInput } from "../input/check.ts";
import type { Contract } from "../input/field.ts";
import { redactInput } from "../input/redact_input.ts";
import { parseOutcome } from "../modules/ansible_owed.ts";
import { describeRoleTasks } from "../modules/ansible_role.ts";
import { ANSIBLE, outputLinesOf, ROLE } from "../modules/ansible_states.ts";
import { MODULE_STATES } from "../modules/catalogue.ts";
import { MAX_INLINE_MIB, streamsOf } from "../modules/file_streams.ts";
import { lastLines, OUTPUT_FIELDS } from "../modules/output_streams.ts";
import { hasSecret } from "../redaction.ts";
import { PRINT, resultFieldsOf } from "../source/module_task.ts";
import type { ModuleAction } from "../source/task.ts";
import { fromJson, mapOf } from "../value.ts";
import { fieldsOf, hasFailed, registerOf, type Result, type Status } from "./results.ts";

/** A task that was sent to an agent, with the context needed to evaluate its result. */
export interface SentTask {
  readonly action: ModuleAction;
  readonly task: RenderedTask;
  readonly place: SourcePosition;
  readonly scope: Scope;
  /** The output schema of the task's destiny. */
  readonly output: Contract;
  readonly isDry: boolean;
}

const STATUSES: Partial<Record<TaskStatus, Status>> = {
  [TaskStatus.OK]: "ok",
  [TaskStatus.CHANGED]: "changed",
  [TaskStatus.SKIPPED]: "skipped",
  [TaskStatus.TIMED_OUT]: "timed_out",
};

const SHOWN_LINES = 10;

/** Converts a `SourceError` into a failed result. */
export function failureOf(error: unknown): Result {
  return { status: "failed", faults: findingsOf(error) };
}

/** Returns the result of a task whose host did not answer. */
export function lostResult(place: SourcePosition, reason = "the agent did not answer"): Result {
  return failureOf(sourceError(place, "no_answer", `The task has no result: ${reason}`));
}

/** Returns the result of one attempt, and whether a retry could help. */
export function evaluateResult(
  event: TaskEvent,
  sent: SentTask,
): Result & { readonly wantsRetry?: boolean } {
  const { action, isDry } = sent;
  if (event.unpredictable !== "") {
    return {
      status: action.changedWhen === false ? "skipped" : "unknown",
      isBlind: true,
      notes: [event.unpredictable],
    };
  }
  const reported = resultOf(event, sent);
  if (reported.status === "skipped") return reported;
  if (reported.status === "timed_out" || event.status === TaskStatus.CANCELLED) {
    return {
      ...reported,
      isStopped: true,
      notes: [...reported.notes ?? [], ...getOutputTail(reported, sent)],
      wantsRetry: reported.status === "timed_out",
    };
  }
  try {
    // `creates`, `unless` or `onlyif` skipped the command, so there is no exit code to evaluate.
    if (reported.fields?.["skipped"] === true) return reported;
    const result = judgeExitCode(applyResultConditions(reported, sent, event), sent);
    const { until } = action;
    if (until !== undefined && !evaluateCondition(until, withSelf(result, sent))) {
      if (isDry) return { status: "unknown", notes: [`waits until ${until.text}`] };
      const { findings } = sourceError(
        placeOf(until),
        "until_exhausted",
        `${until.text} is still false after ${action.attempts} attempts`,
      );
      return {
        ...result,
        status: "failed",
        notes: hasFailed(result)
          ? result.notes ?? []
          : [...reported.notes ?? [], ...getOutputTail(result, sent)],
        faults: [...findings, ...result.faults ?? []],
        wantsRetry: true,
      };
    }
    return hasFailed(result)
      ? { ...result, wantsRetry: until === undefined }
      : { ...result, ...outputOf(result, sent) };
  } catch (error) {
    const failure = failureOf(error);
    // A failed module has no result fields, and its own error is more useful than this error.
    if (hasFailed(reported)) return { ...reported, wantsRetry: true };
    return isDry && reported.status === "changed"
      ? { ...reported, isBlind: true }
      : { ...reported, ...failure };
  }
}

/** Names the real cause if an agent refuses a module or a parameter that this version has. */
function explainError(task: RenderedTask, code: string, message: string): string {
  const { module } = task;
  const state = MODULE_STATES.get(module);
  if (state === undefined) return message;
  // Released agents have no error code for an unknown parameter.
  const param = code.endsWith(".invalid_params") &&
    Object.keys(state.params).find((name) => message.includes(`Parameter "${name}" is unknown`));
  if (!param && !code.endsWith(".unknown_module")) return message;
  const named = param && module !== ROLE ? `the parameter "${param}" of ${module}` : module;
  const feature = streamsOf(task).length > 0 ? `copies of more than ${MAX_INLINE_MIB} MiB` : named;
  return `The agent of this host is too old for ${feature}: upgrade and restart the agent`;
}

/** Names the fields of a result that are secret. A program can print a secret in any form. */
function listSecretFields(fields: ValueMap, { action, task, scope }: SentTask): string[] {
  if (action.module === "core.vault.kv-read" && !task.noDiff) return ["data"];
  const content = ["content", "content_base64"];
  if (!task.noDiff) {
    if (action.module !== "core.file.read") return [];
    const isSecret = task.params?.secret ?? fields["world_readable"] !== true;
    return isSecret ? content : [];
  }
  const isOpaque = resultFieldsOf(action.state) === undefined || task.module === ROLE;
  const repeatsSecret = (name: string) => {
    const [cell, value] = [action.params.get(name), fields[name] ?? null];
    if (isOpaque || cell === undefined) return isOpaque && typeof value !== "bigint";
    const given = renderCell(cell, scope);
    return hasSecret(given, redactCell(cell, scope, given));
  };
  return [
    ...OUTPUT_FIELDS,
    ...content,
    "body",
    "data",
    "ignored_error",
    ...Object.keys(fields).filter(repeatsSecret),
  ];
}

function resultOf(event: TaskEvent, sent: SentTask): Result {
  const { action, task, place, scope } = sent;
  const status = STATUSES[event.status] ?? "failed";
  const reported = mapOf(fromJson(event.registerData ?? {}));
  const { journal, ...ofRole } = reported;
  const fields = task.module === ANSIBLE
    ? { ...outputLinesOf(reported), ...reported }
    : task.module === ROLE
    ? ofRole
    : reported;
  const role = task.module === ROLE ? parseOutcome(journal) : undefined;
  // A program can print a secret in any form.
  if (task.noDiff) {
    scope.secrets.hideDerived(
      [...OUTPUT_FIELDS, "body"].map((key) => fields[key] ?? null),
    );
  }
  if (action.module === "core.vault.kv-read") scope.secrets.hide(fields["data"] ?? null);
  if (action.module === "core.file.read" && task.params?.secret !== false) {
    scope.secrets.hide([fields["content"] ?? "", fields["content_base64"] ?? ""]);
  }
  const secretFields = listSecretFields(fields, sent);
  const { code = "cancelled", message = "The task was cancelled" } = event.error ?? {};
  return {
    status,
    ...role && { role },
    ...secretFields.length > 0 && { secretFields },
    ...(status !== "skipped" || "reason" in fields) && { fields },
    notes: [
      ...task.module === ROLE ? describeRoleTasks(fields["tasks"], task.noDiff) : event.changes,
      ...action.module === PRINT && status === "ok" ? printedBy(task) : [],
      ...event.warnings.map((warning) => `warning: ${warning}`),
    ],
    diff: task.noDiff ? "" : event.diff,
    faults: hasFailed({ status })
      ? sourceError(place, code, explainError(task, code, message)).findings
      : [],
  };
}

function printedBy({ params = {} }: RenderedTask): string[] {
  return Object.entries(params).map(([name, value]) =>
    `${name}: ${typeof value === "string" ? value : JSON.stringify(value)}`
  );
}

function withSelf(result: Result, { scope }: SentTask): Scope {
  return extend(scope, {
    register: (keys, isRedacted) => ({
      ...mapOf(valueIn(scope, "register", keys, isRedacted)),
      self: registerOf([result], fieldsOf(result, isRedacted)),
    }),
  });
}

function getOutputTail({ fields = {} }: Result, { task }: SentTask): string[] {
  const lines = lastLines(fields, SHOWN_LINES);
  return task.noDiff && lines.length > 0
    ? ["the output is not shown, because the task received a secret"]
    : lines;
}

function judgeExitCode(result: Result, sent: SentTask): Result {
  const code = result.fields?.["exit_code"] ?? 0n;
  if (code === 0n || hasFailed(result) || !sent.action.failsOnExitCode) return result;
  const { findings } = sourceError(sent.place, "exit_code", `The command exited with code ${code}`);
  return { ...result, status: "failed", notes: getOutputTail(result, sent), faults: findings };
}

function applyResultConditions(reported: Result, sent: SentTask, { changes }: TaskEvent): Result {
  const { changedWhen, failedWhen } = sent.action;
  const isChanged = typeof changedWhen === "object"
    ? evaluateCondition(changedWhen, withSelf(reported, sent))
    : changedWhen ?? (hasFailed(reported) ? changes.length > 0 : reported.status === "changed");
  const status = isChanged ? "changed" : "ok";
  const result: Result = hasFailed(reported) ? reported : { ...reported, status };

  if (typeof failedWhen !== "object") return result;
  const { fields = {}, faults = [] } = reported;
  if (!evaluateCondition(failedWhen, withSelf(result, sent))) {
    return {
      ...reported,
      status,
      faults: [],
      fields: { ...fields, ...faults[0] && { ignored_error: faults[0].message } },
    };
  }
  const code = fields["exit_code"] === undefined ? "" : `; the exit code is ${fields["exit_code"]}`;
  return {
    ...reported,
    status: "failed",
    notes: getOutputTail(reported, sent),
    faults: [
      ...faults,
      ...sourceError(placeOf(failedWhen), "failed_when", `${failedWhen.text} is true${code}`)
        .findings,
    ],
  };
}

function outputOf(result: Result, sent: SentTask): Pick<Result, "output" | "redactedOutput"> {
  const { action, output, scope, place } = sent;
  const fields = new Map([...output].filter(([name]) => action.output.has(name)));
  const inner = withSelf(result, sent);
  const given = renderCells(action.output, inner);
  const checked = checkInput(fields, given, { scope, place, origin: "made" });
  const redacted = redactCells(action.output, inner, given);
  return { output: checked, redactedOutput: redactInput(fields, checked, given, redacted) };
}
