// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs one attempt of one task on the agent: asks the task's module for a plan, then executes the
 * steps, or simulates them in a dry run.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import { type RenderedTask, TaskStatus, Verdict } from "../../proto/gen/soul/keeper_pb.ts";
import { MODULE_STATES } from "../destiny/modules/catalogue.ts";
import { DURATION, parseDurationMs } from "../destiny/modules/forms.ts";
import { checkParams, completeParams } from "../destiny/modules/params.ts";
import { RESTART_TIMEOUT, restartsAgent } from "../destiny/modules/restart_states.ts";
import { deadline } from "./host/deadline.ts";
import { failure, unpredictable } from "./host/failure.ts";
import { type Host, withoutCredentials } from "./host/host.ts";
import { Interruption } from "./host/interruption.ts";
import type { Plan, Step } from "./host/plan.ts";
import { ProgramStopped } from "./host/programs.ts";
import { endEpoch } from "./host/public_lines.ts";
import { findPlanner } from "./modules/catalogue.ts";

/** The timeout of a task that does not set one. */
const DEFAULT_TIMEOUT = "1h";

const AGENT_STOPPED =
  "The task was cancelled, because the agent was stopped: a task can restart it only with core.agent.restarted or core.host.rebooted";

/** The context that the tasks of one request share. */
export type Run =
  & Pick<
    Host,
    "os" | "isDryRun" | "isDaemon" | "pluginFolder" | "request" | "download" | "memory" | "signal"
  >
  & Pick<Host, "reportProgress">
  & {
    readonly findPlanner?: typeof findPlanner | undefined;
    /** Aborts when the agent is stopped, which also aborts `signal`. */
    readonly shutdown?: AbortSignal;
  };

/** The result of a task. A task that failed halfway still lists the changes that it made. */
export interface Outcome {
  status: TaskStatus;
  result: JsonObject;
  changes: string[];
  diff: string;
  warnings: string[];
  unpredictable: string;
  error?: { readonly code: string; readonly message: string };
  /** The task definition is invalid, so retries and `failed_when` do not apply. */
  isMalformed?: boolean;
}

export function outcomeOf(status: TaskStatus): Outcome {
  return { status, result: {}, changes: [], diff: "", warnings: [], unpredictable: "" };
}

function malformed(what: string, message: string): CodedError {
  return new CodedError("invalidArgument", message, { details: { what } });
}

async function prepare(
  task: RenderedTask,
  run: Run,
): Promise<(host: Host) => Plan | Promise<Plan>> {
  const state = MODULE_STATES.get(task.module);
  // The Keeper passes its own modules, and never runs a plug-in that a source names.
  if (state === undefined && !task.module.startsWith("core.") && run.findPlanner === undefined) {
    if (task.plugin !== undefined) {
      const { runPluginTask } = await import("./modules/plugin.ts");
      return (host) => runPluginTask(task, host);
    }
    throw malformed(
      "unknown_module",
      `Module "${task.module}" is unknown: if it is a plug-in, pin its sha256 under "plugins" in service.yml or destiny.yml`,
    );
  }
  if (state === undefined) {
    const nearest = findNearest(task.module, MODULE_STATES.keys());
    throw malformed(
      "unknown_module",
      `Module "${task.module}" is unknown${nearest ? `: did you mean "${nearest}"?` : ""}`,
    );
  }
  const planner = await (run.findPlanner ?? findPlanner)(task.module);
  if (planner === undefined) {
    throw malformed(
      "not_on_host",
      `Module "${task.module}" runs on the Keeper, not on a host`,
    );
  }
  if (task.when || task.changedWhen || task.failedWhen || task.until) {
    throw malformed(
      "not_on_host",
      "Cannot evaluate when, changed_when, failed_when or until: an agent evaluates no expressions",
    );
  }
  const faults = checkParams(state, task.params ?? {}).map(({ message }) => message);
  if (task.timeout && !DURATION.fits(task.timeout)) {
    faults.push(`The timeout must be ${DURATION.wanted}: got "${task.timeout}"`);
  }
  if (task.retryDelay && parseDurationMs(task.retryDelay) === undefined) {
    faults.push(`The delay of a retry must be a duration: got "${task.retryDelay}"`);
  }
  if (faults.length > 0) throw malformed("invalid_params", faults.join("; "));
  const params = completeParams(state, task.params ?? {});
  return (host) => planner(params, host);
}

/** In a dry run, reports a task as unpredictable if its plan depends on earlier tasks' changes. */
function checkPredictable(task: RenderedTask, { subject, steps }: Plan, { memory }: Host): void {
  const subjects = [subject ?? []].flat();
  const changed = subjects.find((each) => memory.subjects.has(each));
  if (changed !== undefined) throw unpredictable(`An earlier task would change the ${changed}`);
  if (
    steps.length === 0 && task.module.endsWith(".absent") && memory.unforeseenTask !== undefined
  ) {
    throw unpredictable(
      `The item to remove does not exist, but "${memory.unforeseenTask}" may create it`,
    );
  }
  for (const each of steps.length > 0 ? subjects : []) memory.subjects.add(each);
}

/** Records that a dry run skipped a task with unknown effects. Probes and removals are ignored. */
export function recordUnknownEffects(task: RenderedTask, { memory }: Run): void {
  if (
    task.changedVerdict === Verdict.NEVER ||
    ["core.http.probe", "core.file.read"].includes(task.module) ||
    task.params?.read_only === true ||
    task.module.endsWith(".absent")
  ) return;
  memory.unforeseenTask = task.name || task.module;
}

/** A step that must not stop halfway counts as a change if it does, so that its handlers run. */
async function act(step: Step, host: Host, { changes }: Outcome): Promise<void> {
  if (!step.mustFinish) return void await step.act();
  try {
    await host.mustFinish(step.act);
  } catch (error) {
    changes.push(`may be partly done: ${step.summary}`);
    throw error;
  }
}

async function executeTask(
  task: RenderedTask,
  host: Host & Run,
  outcome: Outcome,
): Promise<void> {
  const makePlan = await prepare(task, host);
  // Plug-ins and Ansible do not say which files they write.
  if (!MODULE_STATES.has(task.module) || task.module.startsWith("core.ansible.")) {
    await endEpoch(host);
  }
  const plan = await makePlan(host);
  if (host.isDryRun) checkPredictable(task, plan, host);
  if (plan.failure) {
    outcome.result = plan.result;
    if (!host.isDryRun) outcome.changes.push(...plan.steps.map(({ summary }) => summary));
    throw plan.failure;
  }
  const forbidden = plan.steps.find((step) => step.needsRoot && Deno.uid() !== 0);
  if (forbidden) throw failure("needs_root", `Cannot ${forbidden.summary}: this requires root`);
  for (const step of plan.steps) {
    host.signal.throwIfAborted();
    const diff = task.noDiff || task.noLog ? undefined : await step.diff?.();
    if (host.isDryRun) await step.foresee?.();
    else await act(step, host, outcome);
    if (host.isDryRun && step.hasSideEffects) recordUnknownEffects(task, host);
    outcome.changes.push(step.summary);
    outcome.diff += diff ?? "";
    if (step.mustFinish && host.signal.aborted) {
      host.warnings.add(
        `The step "${step.summary}" was completed first: it cannot be stopped safely`,
      );
      host.signal.throwIfAborted();
    }
  }
  if (host.isDryRun && plan.steps.length > 0) host.memory.changingTask = task.name || task.module;
  const hasActed = plan.steps.length > 0 && !host.isDryRun;
  if (hasActed || plan.steps.length === 0) await plan.verify?.();
  const left = hasActed && plan.subject !== undefined ? (await makePlan(host)).steps : [];
  if (left.length > 0) {
    throw failure(
      "not_reached",
      `The ${
        [plan.subject].flat().join(" or ")
      } is not in the desired state although the command reported success; remaining steps: ${
        left.map((step) => step.summary).join(", ")
      }`,
    );
  }
  outcome.result = { ...plan.result, ...hasActed && await plan.resultAfter?.() };
  outcome.status = plan.steps.length > 0 ? TaskStatus.CHANGED : TaskStatus.OK;
}

function explain(error: unknown, task: RenderedTask): [what: string, message: string] {
  if (error instanceof CodedError) return [String(error.details.what ?? error.code), error.message];
  const action = `Cannot apply ${task.module}${
    task.params?.path ? ` to "${task.params.path}"` : ""
  }`;
  if (error instanceof Deno.errors.NotCapable) {
    return [
      "not_allowed",
      `${action}: the agent cannot open files under /proc, /sys or /dev; use core.sysctl or a command (${error.message})`,
    ];
  }
  const isDenied = ["EACCES", "EPERM", "EROFS"].includes(Object(error).code) ||
    error instanceof Deno.errors.PermissionDenied;
  return [isDenied ? "permission_denied" : "system_error", `${action}: ${formatError(error)}`];
}

/** Runs one attempt of a task. Never throws: every error becomes the task's outcome. */
export async function attempt(task: RenderedTask, run: Run): Promise<Outcome> {
  const usual = restartsAgent(task) ? RESTART_TIMEOUT : DEFAULT_TIMEOUT;
  const timeout = DURATION.fits(task.timeout) ? task.timeout : usual;
  using limit = deadline(parseDurationMs(timeout) ?? 0, run.signal);
  using interruption = new Interruption(limit.signal);
  const outcome = outcomeOf(TaskStatus.FAILED);
  const warnings = new Set<string>();
  const end = (status: TaskStatus, what: string, message: string) => {
    outcome.status = status;
    outcome.error = { code: `${task.module.split(".")[1] ?? "task"}.${what}`, message };
  };
  try {
    const cleanup = new DisposableStack();
    const [{ signal }, mustFinish] = [interruption, interruption.delayFor.bind(interruption)];
    const hasSecret = task.noDiff || task.noLog;
    const host = {
      ...run,
      files: run.memory.files,
      hasSecret,
      isUnlogged: task.noLog,
      signal,
      mustFinish,
      cleanup,
      warnings,
    };
    await executeTask(task, host, outcome).finally(() => cleanup.dispose());
  } catch (error) {
    const code = codeOf(error);
    const earlier = code === "notFound" ? run.memory.unforeseenTask : undefined;
    if (error instanceof ProgramStopped) {
      const { stdout, stderr } = error.tails;
      outcome.result = { stdout: withoutCredentials(stdout), stderr: withoutCredentials(stderr) };
    } else if (
      limit.signal.aborted && error instanceof CodedError && error.details.what === "program_failed"
    ) {
      warnings.add(error.message);
    }
    if (run.shutdown?.aborted) end(TaskStatus.CANCELLED, "agent_stopped", AGENT_STOPPED);
    else if (run.signal.aborted) end(TaskStatus.CANCELLED, "cancelled", "The run was cancelled");
    else if (limit.signal.aborted) {
      end(TaskStatus.TIMED_OUT, "timed_out", `The task did not end within ${timeout}`);
    } else if (code === "unsupported" || earlier !== undefined) {
      outcome.status = TaskStatus.SKIPPED;
      outcome.unpredictable = `${
        earlier === undefined
          ? ""
          : `This task fails unless "${earlier}" or an earlier task creates what is missing: `
      }${formatError(error)}`;
      recordUnknownEffects(task, run);
    } else end(TaskStatus.FAILED, ...explain(error, task));
    outcome.isMalformed = code === "invalidArgument";
  }
  return { ...outcome, warnings: [...warnings] };
}
