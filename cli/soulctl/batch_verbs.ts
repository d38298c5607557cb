// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for ad-hoc commands, batch jobs and schedules. @module */

import { InvalidArgumentError, type Option } from "commander";
import { CodedError } from "../../lib/base/errors.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type { Fields, KeeperClient } from "./client.ts";
import { contractOf, contractOfDestiny } from "./run_verbs.ts";
import {
  BATCH_OPTIONS,
  DRY_RUN,
  integerOption,
  LIMIT,
  listOption,
  NEWEST,
  option,
  SKIP_OFFLINE,
  TAG_OPTIONS,
  type Verb,
} from "./verb.ts";

const SHELL = "core.cmd.shell";

/** The input type of each type of module parameter that is not a string. */
const PARAM_TYPES: Readonly<Record<string, object>> = {
  integer: { type: "integer" },
  boolean: { type: "boolean" },
  strings: { type: "array" },
  names: { type: "array" },
  list: { type: "array" },
  integers: { type: "array", items: { type: "integer" } },
  map: { type: "object" },
  object: { type: "object" },
};

function secondsOption(flags: string, help: string): Option {
  return option(flags, help).argParser((text) => {
    const seconds = parseDuration(text) ?? 0;
    if (seconds > 0) return Math.ceil(seconds);
    throw new InvalidArgumentError('It must be a duration such as "90s", "5m" or "24h".');
  });
}

const COMMON = [
  listOption("--host <sids>", "select these hosts"),
  listOption("--coven <labels>", "select the targets with all of these covens"),
  option("--all", "select all targets that your permissions cover"),
  option("-m, --module <name>", "run this module on hosts, with --input as its parameters"),
  secondsOption(
    "--timeout <duration>",
    "stop a command or module after this duration; default: 5m",
  ),
  ...BATCH_OPTIONS,
  secondsOption("--pause <duration>", "wait between batches"),
  integerOption("--concurrency <count>", "maximum number of targets at a time; default: 50"),
  SKIP_OFFLINE,
];
const ACTIONS = [
  option("--command <line>", "run this shell command on hosts"),
  option("--push <destiny@ref>", "apply this destiny to hosts"),
  option("--scenario <name>", "run this scenario on incarnations"),
  option("--check-drift", "check incarnations for drift"),
  listOption("--incarnation <names>", "select these incarnations"),
  option("--service <name>", "select the incarnations of this service"),
  ...COMMON,
  ...TAG_OPTIONS,
];
const TIMING = [
  secondsOption("--every <duration>", "run at this interval, at least 30s").conflicts("cron"),
  option("--cron <expression>", 'run at these times, such as "0 2 * * sat"'),
  option("--time-zone <name>", "time zone of --cron; default: UTC"),
  option(
    "--overlap <policy>",
    "if the previous job is still running; parallel allows 10 jobs; default: skip",
  ).choices([
    "skip",
    "queue",
    "parallel",
  ]),
];
const NAMES = {
  host: "sids",
  incarnation: "incarnations",
  push: "destiny",
  scenario: "scenario_name",
  timeout: "timeout_seconds",
  batch_size: "batch",
  skip_offline: "require_alive",
  every: "interval_seconds",
  cron: "cron_expr",
  overlap: "overlap_policy",
};

function invalid(message: string): CodedError {
  return new CodedError("invalidArgument", message);
}

/** Converts the options to the fields of a request. Fields that were not given stay undefined. */
function fieldsOf(given: Fields): Fields {
  const { sids, coven, all, incarnations, service, command, check_drift: _, pause, ...rest } =
    given;
  const target = { sids, coven, all, incarnations, service };
  const cmd = [command ?? []].flat().join(" ");
  const input = { ...rest.input as object, ...cmd && { cmd } };
  return {
    ...rest,
    module: rest.module ?? (cmd ? SHELL : undefined),
    input: Object.keys(input).length > 0 ? input : undefined,
    target: Object.values(target).some(Boolean) ? target : undefined,
    inter_batch_interval_ms: pause && Number(pause) * 1000,
    schedule_kind: rest.cron_expr ? "cron" : rest.interval_seconds && "interval",
  };
}

/** Returns the fields of a new batch job or schedule. `actions` names the options for an action. */
function recipeOf(
  given: Fields,
  actions = "--command, --module, --push, --scenario or --check-drift",
): Fields {
  const fields = fieldsOf(given);
  const { module: command, destiny: push, scenario_name: scenario } = fields;
  const kinds = Object.entries({ command, push, scenario, drift: given.check_drift })
    .flatMap(([kind, value]) => value ? kind : []);
  if (kinds.length !== 1) throw invalid(`Give exactly one action: ${actions}`);
  if (fields.target !== undefined) return { ...fields, kind: kinds[0] };
  throw invalid(
    command || push
      ? "Select the hosts with --host, --coven or --all"
      : "Select the incarnations with --incarnation, --service, --coven or --all",
  );
}

async function contract(client: KeeperClient, fields: Fields): Promise<unknown> {
  const { module, destiny, scenario_name: scenario = "converge" } = fieldsOf(fields);
  const { service, coven } = fields;
  if (destiny) return await contractOfDestiny(client, fields);
  if (module) {
    const { params } = await client.ask<{ params: Record<string, { type: string }> }>(
      "GET /modules/{name}",
      { name: module },
    );
    return Object.fromEntries(
      Object.entries(params).map((
        [name, { type }],
      ) => [name, PARAM_TYPES[type] ?? { type: "string" }]),
    );
  }
  const { items } = await client.list("GET /incarnations", { service, coven, limit: 1 });
  const [name = items[0]?.name] = (fields.incarnations ?? []) as string[];
  return await contractOf(client, { name, scenario });
}

export const BATCH_VERBS: readonly Verb[] = [
  {
    usage: "exec [command...]",
    about:
      'run a shell command or a module on hosts and show its output; put "--" before the command',
    details: `\
A command waits for any run that is using the host, and fails on a nonzero exit code.
"soulctl errand get" shows the first 64 KiB of each stream for 30 days.`,
    options: [...COMMON, DRY_RUN],
    rename: NAMES,
    contract,
    follows: "always",
    ask: (client, fields) => client.ask("POST /voyages", recipeOf(fields, "a command or --module")),
  },
  {
    usage: "errand list",
    about: "list the ad-hoc commands that ran on hosts",
    options: [
      option("--sid <sid>", "filter by host"),
      option("--status <status>", "filter by status"),
      NEWEST,
    ],
    ask: "GET /errands",
    columns: "errand_id sid module status exit_code started_by_aid started_at",
  },
  {
    usage: "errand get <errand-id>",
    about: "show an ad-hoc command's output",
    ask: "GET /errands/{errand_id}",
    hides: ["async", "location"],
  },
  {
    usage: "errand cancel <errand-id>",
    about: "cancel an ad-hoc command on one host",
    ask: "DELETE /errands/{errand_id}",
  },
  {
    usage: "batch start",
    about: "run one action on many hosts or incarnations, in batches",
    details: `\
Targets are fixed at the start, and run in the order of their names. With --batch-size, unfinished
hosts come first. Your permission for the action is checked again before each target. A drift check
skips the services without the scenario "converge". Its result is in the field "drift"; "status"
says only whether the checks ran.`,
    options: [...ACTIONS, DRY_RUN],
    rename: NAMES,
    contract,
    follows: "asked",
    ask: (client, fields) => client.ask("POST /voyages", recipeOf(fields)),
  },
  {
    usage: "batch list",
    about: "list batch jobs",
    options: [option("--status <status>", "filter by status"), NEWEST],
    ask: "GET /voyages",
    columns: "voyage_id kind status drift scope_size started_by_aid created_at",
  },
  {
    usage: "batch get <voyage-id>",
    about: "show the progress of a batch job",
    ask: "GET /voyages/{voyage_id}",
  },
  {
    usage: "batch watch <voyage-id>",
    about: "follow a batch job and show the result of each target",
    ask: "GET /voyages/{voyage_id}",
    follows: "always",
  },
  {
    usage: "batch cancel <voyage-id>",
    about: "cancel a batch job and its active runs",
    ask: "DELETE /voyages/{voyage_id}",
  },
  {
    usage: "schedule create <name>",
    about: "start a batch job regularly, with your permissions",
    options: [...TIMING, ...ACTIONS],
    rename: NAMES,
    contract,
    hides: ["location"],
    ask(client, given) {
      const fields = recipeOf(given);
      if (!fields.schedule_kind) throw invalid("Say when to run with --every or --cron");
      return client.ask("POST /cadences", fields);
    },
  },
  {
    usage: "schedule update <name>",
    about:
      "change a schedule, which then runs with your permissions; --input replaces all its input",
    options: [...TIMING, ...ACTIONS.filter(({ long }) => long !== "--check-drift")],
    rename: NAMES,
    hides: ["location"],
    async contract(client, { name, ...fields }) {
      const { target, ...stored } = await client.ask("GET /cadences/{name}", { name });
      return await contract(client, { ...stored, ...target as object, ...fields });
    },
    ask: (client, fields) => client.ask("PATCH /cadences/{name}", fieldsOf(fields)),
  },
  {
    usage: "schedule list",
    about: "list schedules",
    options: [LIMIT],
    ask: "GET /cadences",
    columns: "name kind enabled next_run_at last_status last_drift last_error",
  },
  ...([
    ["get", "show a schedule", "GET /cadences/{cadence_id}"],
    ["enable", "resume a schedule", "POST /cadences/{cadence_id}/enable"],
    ["disable", "pause a schedule", "POST /cadences/{cadence_id}/disable"],
    ["delete", "delete a schedule", "DELETE /cadences/{cadence_id}"],
  ] as const).map(([verb, about, ask]) => ({
    usage: `schedule ${verb} <name>`,
    about,
    ask,
    rename: { name: "cadence_id" },
    hides: ["location"],
  })),
  {
    usage: "schedule runs <name>",
    about: "list the batch jobs that a schedule has started",
    options: [NEWEST],
    rename: { name: "cadence_id" },
    ask: "GET /cadences/{cadence_id}/runs",
    columns: "voyage_id status drift scope_size created_at finished_at",
  },
];
