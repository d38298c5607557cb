// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects to all hosts of `soulctl apply` before any of them is changed. @module */

import { formatError } from "../../lib/base/errors.ts";
import { memoize } from "../../soulstack/destiny/memoize.ts";
import type { Member } from "../../soulstack/destiny/plan/plan.ts";
import { fromJson, mapOf } from "../../soulstack/destiny/value.ts";
import type { Warn } from "../../soulstack/hosts/host_settings.ts";
import { Agent } from "./agent.ts";
import { Connector } from "./connector.ts";
import { EXIT } from "./drive.ts";
import type { HostRecords } from "./host_records.ts";
import { type ApplyOptions, memberOf } from "./local_order.ts";
import type { Progress } from "./progress.ts";
import type { Target } from "./targets.ts";

/** The hosts of a run. */
export interface Connected {
  /** Includes the hosts that are left out, with the facts that they reported last. */
  readonly members: readonly Member[];
  readonly agents: ReadonlyMap<string, Agent>;
  /** Returns a host's agent, or why there is none. Connects to a delegate that is left out. */
  readonly reach: (sid: string) => Promise<Agent | string>;
  /** The exit code, if the run must not start. */
  readonly refusal?: number;
}

export interface Session {
  readonly progress: Progress;
  readonly signal: AbortSignal;
  /** Absent for a destiny, which sees no other hosts. */
  readonly records: HostRecords | undefined;
  /** Reports a variable of the inventory that is no trait. */
  readonly warnOfTraits: Warn;
  /** Closes the connections. */
  readonly cleanup: AsyncDisposableStack;
}

function connectLater(
  targets: readonly Target[],
  connector: Connector,
  cleanup: AsyncDisposableStack,
): (sid: string) => Promise<Agent | string> {
  const connect = async (sid: string) => {
    const target = targets.find(({ name }) => name === sid);
    const agent = target && await connector.connect(target.readSettings());
    return agent instanceof Agent ? cleanup.use(agent) : `cannot use ${sid}: ${agent?.error}`;
  };
  return memoize(targets.length, (sid) => connect(sid).catch(formatError));
}

export async function connectHosts(
  targets: readonly Target[],
  options: ApplyOptions,
  { progress, signal, cleanup, records, warnOfTraits }: Session,
): Promise<Connected> {
  const { covens, role } = memberOf({}, options);
  const agents = new Map<string, Agent>();
  cleanup.defer(async () =>
    void await Promise.all(agents.values().map((agent) => agent[Symbol.asyncDispose]()))
  );
  const connector = new Connector(options, signal, cleanup);
  const selected = targets.flatMap(({ name, settings }) => settings ? { name, settings } : []);
  progress.expectHosts(selected.map(({ name }) => name));
  const show = () => progress.working("connecting", `${agents.size} of ${selected.length} hosts`);
  show();
  await Promise.all(selected.map(async ({ name, settings }) => {
    const agent = await connector.connect(settings);
    if (agent instanceof Agent) agents.set(name, agent);
    else progress.absence(name, agent);
    show();
  }));
  for (const [sid, { facts }] of agents) records?.storeFacts(sid, facts);
  const members = targets.map(({ name, settings, ...own }): Member => {
    const traits = own.readTraits(warnOfTraits);
    return {
      sid: name,
      covens: [...new Set([...own.covens, ...covens])],
      role: typeof traits["soul_role"] === "string" ? traits["soul_role"] : role,
      traits,
      facts: mapOf(fromJson(agents.get(name)?.facts ?? records?.readFacts(name) ?? {})),
      connection: { kind: settings?.isLocal ? "local" : "ssh" },
    };
  });
  const connect = connectLater(targets, connector, cleanup);
  const reach = async (sid: string) => agents.get(sid) ?? await connect(sid);
  if (agents.size === selected.length || options.skipUnreachable && agents.size > 0) {
    return { members, agents, reach };
  }
  const hasFailures = progress.countHosts("failed") > 0;
  const advice = agents.size > 0 && !hasFailures ? ": add --skip-unreachable to continue" : "";
  progress.note(
    `Nothing was changed, because ${
      selected.length - agents.size
    } of ${selected.length} hosts could not be used${advice}`,
  );
  progress.summary(false);
  return { members, agents, reach, refusal: hasFailures ? EXIT.failed : EXIT.unreachable };
}
