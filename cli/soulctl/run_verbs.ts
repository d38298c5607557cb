// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for incarnations, their runs, and pushes. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Fields, KeeperClient } from "./client.ts";
import { parseTraitChange } from "./traits.ts";
import {
  BATCH_OPTIONS,
  DRY_RUN,
  keyValueOption,
  LIMIT,
  listOption,
  NEWEST,
  option,
  REASON,
  requiredOption,
  SKIP_OFFLINE,
  TAG_OPTIONS,
  type Verb,
} from "./verb.ts";

const RUN_OPTIONS = [
  DRY_RUN,
  listOption(
    "--limit <patterns>",
    'run only on these hosts, covens or roles, such as "web-*,!web-1.*"',
  ),
  ...TAG_OPTIONS,
  SKIP_OFFLINE,
  ...BATCH_OPTIONS,
  listOption(
    "--close-entries <ids>",
    'first close these journal entries without their work: IDs (on all hosts), hosts or "all"',
  ),
];
const REUSE_INPUT = option(
  "--reuse-input",
  "keep the incarnation's values for the input that is left out, as converge always does",
);
const RESET = listOption(
  "--reset <fields>",
  "give these input fields their defaults again, such as port or db.port",
);
const RUN_NAMES = { limit: "limit_hosts", batch_size: "batch" };
const STATUS = option("--status <status>", "filter by status");
const SERVICE = option("--service <name>", "filter by service");
const TASK_OPTIONS = [option("--sid <sid>", "filter by host"), STATUS, LIMIT];
const TASK_COLUMNS = "plan_index sid status name error";
const RUN = "POST /incarnations/{name}/scenarios/{scenario}";

function hostsOf(words: unknown): Fields[] | undefined {
  return (words as string[] | undefined)?.map((word) => word.split("=")).map(([sid, role]) => ({
    sid,
    role,
  }));
}

async function contractIn(
  client: KeeperClient,
  name: unknown,
  ref: unknown,
  scenario: unknown,
): Promise<unknown> {
  const { items } = await client.ask<{ items: Fields[] }>("GET /services/{name}/scenarios", {
    name,
    ref,
  });
  return items.find(({ name, kind }) => scenario ? name === scenario : kind === "create")
    ?.input_schema;
}

export async function contractOf(
  client: KeeperClient,
  { name, scenario = "converge" }: Fields,
): Promise<unknown> {
  const { service, service_version } = await client.ask("GET /incarnations/{name}", { name });
  return await contractIn(client, service, service_version, scenario);
}

/** Returns the given run, or else the incarnation's current or most recent run. */
async function findRun(client: KeeperClient, { name, apply_id, ...rest }: Fields): Promise<Fields> {
  apply_id ??= (await client.ask("GET /incarnations/{name}", { name })).last_run;
  if (apply_id === null) {
    throw new CodedError(
      "notFound",
      `Incarnation "${name}" has had no run: no scenario was started on this service instance`,
    );
  }
  return { incarnation: name, apply_id, ...rest };
}

async function findIncarnation(
  client: KeeperClient,
  { "service/scenario": target, incarnation, ...rest }: Fields,
): Promise<Fields> {
  const [, service, scenario] = /^([^/]+)\/([^/]+)$/.exec(String(target)) ?? [];
  if (!scenario) {
    throw new CodedError(
      "invalidArgument",
      `A scenario must be written as SERVICE/SCENARIO: got "${target}"`,
    );
  }
  const names = (await client.list("GET /incarnations", { service })).items.map(({ name }) => name);
  const name = incarnation ?? (names.length === 1 ? names[0] : undefined);
  if (names.includes(name)) return { name, scenario, ...rest };
  throw new CodedError(
    "invalidArgument",
    `Choose an incarnation (instance) of "${service}" with --incarnation: it has ${
      names.join(", ") || "none"
    }`,
  );
}

export async function contractOfDestiny(
  client: KeeperClient,
  { destiny }: Fields,
): Promise<unknown> {
  const [name, ref] = String(destiny).split(/@(.*)/);
  return (await client.ask("GET /destinies/{name}", { name, ref })).input_schema;
}

const PUSH: Omit<Verb, "usage"> = {
  about: "apply a destiny to hosts, without an incarnation",
  options: [
    listOption("--target-sids <sids>", "hosts to apply the destiny to").makeOptionMandatory(),
    option(
      "--ssh-provider <name>",
      "name of the SSH identity (credentials for logging in to hosts) from the Keeper's configuration",
    ),
    ...RUN_OPTIONS,
  ],
  rename: { ...RUN_NAMES, "destiny@ref": "destiny", target_sids: "inventory" },
  ask: "POST /push/apply",
  follows: "asked",
  contract: contractOfDestiny,
};

export const RUN_VERBS: readonly Verb[] = [
  {
    usage: "incarnation list",
    about: "list incarnations",
    options: [
      SERVICE,
      STATUS,
      option(
        "--drift-check <result>",
        "filter by the last drift check: clean, drifted or unchecked",
      ),
      listOption("--coven <labels>", "only incarnations with all of these covens"),
      LIMIT,
    ],
    ask: "GET /incarnations",
    columns: "name service service_version status drift_check covens updated_at",
  },
  {
    usage: "incarnation get <name>",
    about: "show the state and hosts of an incarnation, and why it is locked",
    ask: "GET /incarnations/{name}",
  },
  {
    usage: "incarnation create <name>",
    about: "create an instance of a service",
    details: `\
Runs the scenario with "create: true", or else, if you give input, the one named "create".
With --follow-covens, hosts with a role and those that you append always stay members.`,
    options: [
      requiredOption("--service <name>", "a registered service"),
      option(
        "--scenario <name>",
        'scenario to run, if several scenarios of the service have "create: true"',
      ),
      listOption("--coven <labels>", "covens (group labels) that select the hosts"),
      option("--follow-covens", "use the hosts that have the covens at the time of each run"),
      listOption("--host <sid[=role]>", "use these hosts, regardless of their covens"),
      keyValueOption("--trait <key=value>", "key-value attribute of the incarnation"),
      option("--essence-file <file>", "file with values that override the service's parameters"),
    ],
    rename: { scenario: "create_scenario", coven: "covens", trait: "traits" },
    follows: "asked",
    withoutRun:
      'The incarnation was created, but nothing was run: the service has no scenario with "create: true", or sets "auto_create: false". Start a scenario with "soulctl incarnation run".',
    contract: (client, { service, create_scenario }) =>
      contractIn(client, service, undefined, create_scenario),
    ask: (client, { host, ...rest }) =>
      client.ask("POST /incarnations", { ...rest, hosts: hostsOf(host) }),
  },
  {
    usage: "incarnation run <name> <scenario>",
    about: "run a scenario",
    details: `\
--input NAME=VALUE needs the permissions incarnation.get and service.list; --input-file does not.
A run that would change the state or the stored input, but leaves out hosts or tasks, gives the
status "drift", until that scenario, converge or a create scenario has run in full.

Exit codes: 0 started, or with --wait succeeded; 1 failed; 2 invalid input.`,
    options: [REUSE_INPUT, RESET, ...RUN_OPTIONS],
    rename: RUN_NAMES,
    ask: RUN,
    contract: contractOf,
    follows: "asked",
  },
  {
    usage: "incarnation apply <name> <apply-id>",
    about: "apply what a dry run showed, unless the incarnation has changed since",
    ask: "POST /incarnations/{name}/runs/{apply_id}/apply",
    follows: "asked",
  },
  {
    usage: "incarnation watch <name> [apply-id]",
    about: "follow a run, by default the most recent run",
    ask: findRun,
    follows: "always",
  },
  {
    usage: "incarnation tasks <name> [apply-id]",
    about: "list the results of a run's tasks",
    options: TASK_OPTIONS,
    columns: TASK_COLUMNS,
    ask: async (client, fields) =>
      client.list(
        "GET /incarnations/{incarnation}/runs/{apply_id}/tasks",
        await findRun(client, fields),
      ),
  },
  {
    usage: "incarnation cancel <name> [apply-id]",
    about: "cancel a run",
    ask: async (client, fields) =>
      client.ask(
        "POST /incarnations/{incarnation}/runs/{apply_id}/cancel",
        await findRun(client, fields),
      ),
  },
  {
    usage: "incarnation unlock <name>",
    about: "unlock an incarnation after a failed run",
    options: [REASON],
    ask: "POST /incarnations/{name}/unlock",
  },
  {
    usage: "incarnation rerun-last <name>",
    about: "repeat the failed run that locked an incarnation",
    options: [REASON, SKIP_OFFLINE],
    ask: "POST /incarnations/{name}/rerun-last",
    follows: "asked",
  },
  {
    usage: "incarnation upgrade <name> <to-version>",
    about: "move an incarnation to another Git ref and migrate its state",
    ask: "POST /incarnations/{name}/upgrade",
    follows: "always",
  },
  {
    usage: "incarnation check-drift <name>",
    about: "check the hosts for drift; exit code 3 on drift, 4 if a task cannot be checked",
    ask: "POST /incarnations/{name}/check-drift",
    contract: contractOf,
  },
  {
    usage: "incarnation hosts <name> <mode>",
    about:
      "append, remove or replace the hosts of an incarnation; follow its covens, or pin its hosts",
    options: [
      listOption("--host <sid[=role]>", "hosts to append, remove or set"),
    ],
    ask: (client, { host, ...rest }) =>
      client.ask("PATCH /incarnations/{name}/hosts", { ...rest, hosts: hostsOf(host) }),
  },
  {
    usage: "incarnation traits <name> <mode> <traits...>",
    about:
      "merge or replace (KEY=VALUE) or remove (KEY) traits of an incarnation, not of its hosts",
    ask: (client, { name, mode, traits }) =>
      client.ask("PUT /incarnations/{name}/traits", { name, ...parseTraitChange(mode, traits) }),
  },
  {
    usage: "incarnation destroy <name>",
    about: 'run the "destroy" scenario, then delete the incarnation',
    options: [
      option(
        "--allow-destroy",
        "delete the incarnation (service instance) without changing its hosts",
      ).default(false),
    ],
    ask: "DELETE /incarnations/{name}",
    follows: "asked",
  },
  {
    usage: "incarnation history <name>",
    about: "list the state history of an incarnation",
    options: [NEWEST],
    ask: "GET /incarnations/{name}/history",
    columns: "created_at scenario changed_by_aid apply_id state_after",
  },
  {
    usage: "run list",
    about: "list runs and the reasons why they are waiting",
    options: [option("--incarnation <name>", "filter by incarnation"), SERVICE, STATUS, NEWEST],
    ask: "GET /runs",
    columns: "apply_id incarnation scenario dry_run status started_at waiting",
  },
  {
    usage: "run scenario <service/scenario>",
    about: "run a scenario on the incarnation of a service",
    options: [
      option(
        "--incarnation <name>",
        "incarnation (service instance) to use, if the service has several",
      ),
      REUSE_INPUT,
      RESET,
      ...RUN_OPTIONS,
    ],
    rename: RUN_NAMES,
    follows: "asked",
    contract: async (client, fields) => contractOf(client, await findIncarnation(client, fields)),
    ask: async (client, fields) => client.ask(RUN, await findIncarnation(client, fields)),
  },
  { usage: "run push <destiny@ref>", ...PUSH },
  { usage: "push apply <destiny@ref>", ...PUSH },
  {
    usage: "push list",
    about: "list pushes",
    options: [NEWEST],
    ask: "GET /push-runs",
    columns: "apply_id destiny ref status started_at waiting",
  },
  { usage: "push get <apply-id>", about: "show a push and its hosts", ask: "GET /push/{apply_id}" },
  {
    usage: "push watch <apply-id>",
    about: "follow a push",
    ask: "GET /push/{apply_id}",
    follows: "always",
  },
  {
    usage: "push tasks <apply-id>",
    about: "list the results of a push's tasks",
    options: TASK_OPTIONS,
    ask: "GET /push/{apply_id}/tasks",
    columns: TASK_COLUMNS,
  },
  { usage: "push cancel <apply-id>", about: "cancel a push", ask: "POST /push/{apply_id}/cancel" },
];
