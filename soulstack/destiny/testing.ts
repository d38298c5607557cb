// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test helpers that build small services and run them against simulated hosts with scripted
 * replies.
 *
 * @module
 */

import { deepStrictEqual, ok } from "node:assert";
import { create, type JsonObject } from "@bufbuild/protobuf";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import {
  type RenderedTask,
  type TaskEvent,
  TaskEventSchema,
  TaskStatus,
} from "../../proto/gen/soul/keeper_pb.ts";
import { findingsOf, formatFinding } from "./finding.ts";
import { lint } from "./lint/lint.ts";
import type { CommandOutput } from "./plan/command_output.ts";
import type { HostRequest } from "./plan/host_progress.ts";
import type { Member, RunSpec } from "./plan/plan.ts";
import { Run, type RunAction, type TaskReport } from "./plan/run.ts";
import type { OpenEntries } from "./plan/journal_entry.ts";
import { Secrets } from "./secrets.ts";
import type { StaticFile } from "./source/static_files.ts";
import { fieldOf } from "./value.ts";

export type Texts = Readonly<Record<string, string>>;

export type Sources = Readonly<Record<string, string | StaticFile>>;

export const MAIN = "scenario/go/main.yml";
export const MANIFEST = "name: app\nstate_schema_version: 1\nstate_schema: {type: object}\n";

/** Returns a `core.noop.run` task with the given keys and parameters. */
export function noop(name: string, keys = "", params = ""): string {
  return `{name: ${name}, module: core.noop.run, params: {${params}}, ${keys}}`;
}

/** A task whose register has `stdout` and `exit_code`. */
export function exec(name: string, keys = ""): string {
  return `{name: ${name}, module: core.exec.run, params: {cmd: ${name}}, ${keys}}`;
}

/** Returns a service with the single scenario `go`, whose first task is on line 3. */
export function scenario(tasks: readonly string[], sections = ""): Texts {
  const list = tasks.map((task) => `\n- ${task}`).join("") || " []";
  return {
    "service.yml": `${MANIFEST}destiny: [{name: part, ref: v1}]`,
    [MAIN]: `name: go\ntasks:${list}\n${sections}`,
  };
}

/** Returns the files of a destiny named `part`. */
export function part(tasks: readonly string[], sections = ""): Texts {
  return {
    "part/destiny.yml": `name: part\n${sections}`,
    "part/tasks/main.yml": `[${tasks.join(",\n")}]`,
  };
}

export function member(sid: string, ...covens: string[]): Member {
  return {
    sid,
    covens,
    role: "",
    traits: {},
    facts: {
      hostname: sid,
      os: { family: "debian" },
      cpu: { count: 2n },
      memory: { total_mb: 1000n },
    },
  };
}

export interface Answer {
  readonly status?: TaskStatus;
  readonly registerData?: JsonObject;
  readonly diff?: string;
  readonly changes?: string[];
  readonly unpredictable?: string;
}

export interface Play extends Partial<RunSpec> {
  /** By default `go`. */
  readonly scenario?: string;
  readonly state?: ValueMap;
  readonly spec?: ValueMap;
  readonly vault?: ValueMap;
  readonly answer?: (task: RenderedTask, sid: string) => Answer;
  /** Picks the host that answers next. By default, hosts answer in the order of the requests. */
  readonly random?: () => number;
}

export function orderOf(
  files: Sources,
  { state = {}, spec = {}, vault, scenario: name = "go", ...rest }: Play = {},
): RunSpec {
  const { findings, services } = lint(new Map(Object.entries(files)));
  deepStrictEqual(findings.filter(({ severity }) => severity === "error").map(formatFinding), []);
  const service = services.get(".");
  const scenario = service?.scenarios.get(name);
  ok(service && scenario);
  return {
    what: { service, scenario, state, incarnation: { name: "one", ref: "v1", spec } },
    input: {},
    hosts: [member("a")],
    secrets: new Secrets((path) => fieldOf(vault, path)),
    nowMs: 0,
    isDry: false,
    ...rest,
  };
}

function eventsOf({ sid, passage, tasks }: HostRequest, answer: Play["answer"]): TaskEvent[] {
  const events: TaskEvent[] = [];
  const met = (indexes: number[], status: TaskStatus) =>
    indexes.some((index) => events[index]?.status === status);
  for (const [taskIdx, task] of tasks.entries()) {
    const runs = (task.onchangesIdx.length === 0 || met(task.onchangesIdx, TaskStatus.CHANGED)) &&
      (task.onfailIdx.length > 0
        ? met(task.onfailIdx, TaskStatus.FAILED)
        : !met([...events.keys()], TaskStatus.FAILED));
    const told = runs
      ? { status: TaskStatus.OK, ...answer?.(task, sid) }
      : { status: TaskStatus.SKIPPED };
    events.push(create(TaskEventSchema, { passage, taskIdx, ...told }));
  }
  return events;
}

export interface Played {
  readonly end: RunAction;
  /** Whether the hosts got the requests in check mode. */
  readonly isDry: boolean;
  readonly requests: HostRequest[];
  readonly reports: TaskReport[];
  /** One for each report. */
  readonly outputs: (CommandOutput | undefined)[];
  /** `host:task,task` for each request, and `|` wherever all earlier requests had been answered. */
  readonly trace: string;
  readonly statuses: string;
  /** The open entries at the end, for the next run. */
  readonly journal: OpenEntries;
  readonly params: (JsonObject | undefined)[];
}

/** Runs a specification to completion. Every reply is delivered twice. */
export function playOrder(order: RunSpec, { answer, random }: Play = {}): Played {
  const [reports, outputs]: [TaskReport[], Played["outputs"]] = [[], []];
  const [requests, out, trace]: [HostRequest[], HostRequest[], string[]] = [[], [], []];
  const run = new Run(order, (report, readOutput) => {
    reports.push(report);
    outputs.push(readOutput());
  });
  let move = run.next();
  for (; move.kind === "request" || move.kind === "wait"; move = run.next()) {
    if (move.kind === "request") {
      if (out.length === 0 && trace.length > 0) trace.push("|");
      trace.push(`${move.request.sid}:${move.request.tasks.map(({ name }) => name)}`);
      requests.push(move.request);
      out.push(move.request);
      continue;
    }
    const [request] = out.splice(Math.floor((random?.() ?? 0) * out.length), 1);
    ok(request, "the run is waiting, but no request is in flight");
    for (const event of eventsOf(request, answer).flatMap((each) => [each, each])) {
      run.record(request.sid, event);
    }
    for (let copy = 0; copy < 2; copy++) run.finish(request.sid, request.passage);
  }
  const params = requests.flatMap(({ tasks }) => tasks.map((task) => task.params));
  return {
    end: move,
    isDry: run.plan.isDry,
    journal: new Map([...order.journal ?? [], ...run.takeJournal()]),
    requests,
    reports,
    outputs,
    params,
    trace: trace.join(" "),
    statuses: reports.map(({ status }) => status).join(" "),
  };
}

export function play(files: Sources, options: Play = {}): Played {
  return playOrder(orderOf(files, options), options);
}

/** Returns the formatted findings that `work` throws, or an empty string. */
export function refused(work: () => unknown): string {
  try {
    work();
  } catch (error) {
    return findingsOf(error).map(formatFinding).join("\n");
  }
  return "";
}
