// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soulctl ssh`: runs one shell command or module on hosts over SSH. Nothing is
 * evaluated, so `${…}` reaches the host's shell unchanged.
 *
 * @module
 */

import { create, type JsonObject } from "@bufbuild/protobuf";
import {
  type RenderedTask,
  RenderedTaskSchema,
  type TaskEvent,
  TaskStatus,
} from "../../proto/gen/soul/keeper_pb.ts";
import { suggest } from "../../soulstack/destiny/finding.ts";
import { MODULE_STATES } from "../../soulstack/destiny/modules/catalogue.ts";
import type { ParamType } from "../../soulstack/destiny/modules/module_state.ts";
import {
  describeNumericMode,
  mayBeOctalMode,
} from "../../soulstack/destiny/modules/numeric_mode.ts";
import { STREAMS, tailOf } from "../../soulstack/destiny/modules/output_streams.ts";
import { hasFailed, type Status } from "../../soulstack/destiny/plan/results.ts";
import { mapOf, toJson } from "../../soulstack/destiny/value.ts";
import type { HostSettings } from "../../soulstack/hosts/host_settings.ts";
import { usageError } from "../usage.ts";
import { AdHocBatches } from "./ad_hoc_batches.ts";
import { Agent } from "./agent.ts";
import { Connector } from "./connector.ts";
import { EXIT, watchInterrupts } from "./drive.ts";
import { batchesOf, hasHosts, type HostOptions } from "./host_options.ts";
import { readInput, type Typed } from "./input_values.ts";
import { originOf } from "./journal_origin.ts";
import { type AdHocResult, Progress } from "./progress.ts";
import { listHosts, readTargets } from "./targets.ts";

export interface AdHocOptions extends HostOptions {
  readonly module?: string;
  readonly timeout?: string;
  readonly dryRun?: true;
  readonly output: "text" | "json";
}

const STATUSES: Partial<Record<TaskStatus, Status>> = {
  [TaskStatus.OK]: "ok",
  [TaskStatus.CHANGED]: "changed",
  [TaskStatus.SKIPPED]: "skipped",
  [TaskStatus.TIMED_OUT]: "timed_out",
};

/** How a word is parsed for each type of parameter; the other types are YAML. */
const TYPES: Partial<Record<ParamType, Typed>> = {
  string: { type: "string" },
  scalar: { type: "string" },
  strings: { type: "array" },
  names: { type: "array" },
  integers: { type: "array", items: { type: "integer" } },
};

function paramsOf(module: string, words: readonly string[]): JsonObject {
  const state = MODULE_STATES.get(module);
  if (state === undefined || state.onKeeper) {
    const names = MODULE_STATES.keys().filter((name) => !MODULE_STATES.get(name)?.onKeeper);
    throw usageError(`There is no module "${module}" for hosts: ${suggest(module, names)}`);
  }
  const wrong = words.findIndex((word) => !/^\s*(?:\{|[\w.-]+\s*=)/.test(word));
  if (wrong >= 0) throw usageError(`With --module, argument ${wrong + 1} must be NAME=VALUE`);
  const types = Object.entries(state.params)
    .map(([name, { type }]) => [name, TYPES[type] ?? { type }] as const);
  const params = readInput(new Map(types), [], words);
  for (const [key, value] of Object.entries(mapOf(params["args"]))) {
    if (mayBeOctalMode(key, value)) throw usageError(describeNumericMode(key));
  }
  return toJson(params) as JsonObject;
}

function taskOf(words: readonly string[], { module, timeout = "" }: AdHocOptions): RenderedTask {
  const cmd = words.join(" ");
  if (module === undefined && cmd.trim() === "") {
    throw usageError('Give a command after "--", or a module with --module');
  }
  return create(RenderedTaskSchema, {
    timeout,
    ...module === undefined
      ? { module: "core.cmd.shell", params: { cmd } }
      : { module, params: paramsOf(module, words) },
  });
}

function resultOf(sid: string, event: TaskEvent | undefined, loss = ""): AdHocResult {
  const fields = event?.registerData ?? {};
  const { stdout = "", stderr = "", exit_code = null } = fields;
  const status = event?.unpredictable ? "unknown" : STATUSES[event?.status ?? 0] ?? "failed";
  return {
    sid,
    status: exit_code ? "failed" : status,
    exit_code: exit_code === null ? null : Number(exit_code),
    stdout: String(stdout),
    stderr: String(stderr),
    diff: event?.diff ?? "",
    notes: [
      ...exit_code === null ? event?.changes ?? [] : [],
      ...event?.warnings ?? [],
      ...STREAMS.map((stream) => {
        const tail = tailOf(fields, stream);
        return tail && `${stream} ends with: ${tail}`;
      }),
      event?.unpredictable,
      event?.error?.message,
      event?.status === TaskStatus.CANCELLED ? "cancelled" : "",
      loss,
    ].flatMap((note) => note || []),
  };
}

/** Runs the command or module, and returns the exit code. */
export async function runAdHoc(words: readonly string[], options: AdHocOptions): Promise<number> {
  if (!hasHosts(options)) throw usageError("Name the hosts with --host or --inventory");
  await using cleanup = new AsyncDisposableStack();
  const isDry = options.dryRun ?? false;
  const progress = new Progress({ isDry, isJson: options.output === "json", showsDiff: true });
  const { targets } = readTargets(options);
  if (options.listHosts) return listHosts(targets, progress);
  const request = { passage: 0, dryRun: isDry, tasks: [taskOf(words, options)] };
  const hosts = targets.flatMap(({ name, settings }) => settings ? { name, settings } : []);
  progress.expectHosts(hosts.map(({ name }) => name));
  const signal = watchInterrupts();
  const connector = new Connector(options, signal, cleanup);
  const batches = options.batchSize && new AdHocBatches(originOf(targets, options.inventory));
  const visit = async (name: string, settings: HostSettings) => {
    const connected = await connector.connect(settings);
    if (!(connected instanceof Agent)) return progress.absence(name, connected);
    await using agent = connected;
    let event: TaskEvent | undefined;
    if (!isDry && !signal.aborted) batches?.markUnfinished(name);
    const loss = await agent.apply(request, signal, (each) => event = each);
    const result = resultOf(name, event, loss);
    if (!isDry && !hasFailed(result)) batches?.markFinished(name);
    progress.result(result);
  };
  const unreachable = () => options.skipUnreachable ? 0 : progress.countHosts("unreachable");
  const { size, maxFailures } = batchesOf(options, hosts.length) ??
    { size: hosts.length, maxFailures: 0 };
  for (const batch of batches?.divide(hosts, size) ?? [hosts]) {
    await Promise.all(batch.map(({ name, settings }) => visit(name, settings)));
    if (progress.countHosts("failed") + unreachable() > maxFailures) break;
  }
  const isUnreachable = unreachable() > 0 || progress.countHosts("unreachable") === hosts.length;
  const hasFailures = progress.countHosts("failed") > 0;
  progress.summary(!hasFailures && !isUnreachable, { hasRecap: false });
  return hasFailures ? EXIT.failed : isUnreachable ? EXIT.unreachable : EXIT.done;
}
