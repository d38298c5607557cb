// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test helpers that run real agents in the test process, with fake host facts, and provide small
 * services for them.
 *
 * @module
 */

import { ok } from "node:assert";
import { readdirSync } from "node:fs";
import { create } from "@bufbuild/protobuf";
import { systemClock } from "../../lib/base/clock.ts";
import { type SoulprintFacts, SoulprintFactsSchema } from "../../proto/gen/soul/keeper_pb.ts";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import type { RunningFleet } from "../../soulstack/keeper/start_fleet.ts";
import type { AgentPorts } from "../../soulstack/keeper/stream/listeners.ts";
import { type AgentOptions, runAgent } from "../../soulstack/soul/daemon/agent.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import type { Stack } from "./harness.ts";

export const ADMIN = { aid: "admin", source: "api" } as const;

/** Configuration overrides that shorten a Keeper's lease and polling interval. */
export const FAST_TIMINGS = { timings: { lease: "3s", look: "200ms" } };

/** Polls `look` until it returns a truthy value, and returns that value. */
export async function until<T>(what: string, look: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const limit = Date.now() + 120_000;; await systemClock.sleep(25)) {
    const value = await look();
    if (value) return value;
    ok(Date.now() < limit, `timed out waiting until ${what}`);
  }
}

export function factsOf(sid: string): Promise<SoulprintFacts> {
  return Promise.resolve(
    create(SoulprintFactsSchema, {
      sid,
      hostname: sid.replace(/\..*/, ""),
      os: { family: "debian", arch: "amd64" },
      cpu: { count: 2 },
      memory: { totalMb: 4096n, availableMb: BigInt(Date.now() % 4096) },
    }),
  );
}

/** Returns a `soul.yml` that lists the Keepers in order of preference. */
export function soulDocument(
  { folder, caFile }: Pick<Stack, "folder" | "caFile">,
  sid: string,
  keepers: readonly AgentPorts[],
  more: object = {},
): string {
  return JSON.stringify({
    sid,
    paths: { seed: `${folder}/seeds/${sid}` },
    keeper: {
      endpoints: keepers.map((ports, priority) => ({
        host: "127.0.0.1",
        bootstrap_port: ports.bootstrap,
        event_stream_port: ports.eventStream,
        priority,
      })),
      tls: { ca: caFile },
      retry: { backoff: { initial: "50ms", max: "500ms" } },
      ...more,
    },
  });
}

/** Starts the agent of an onboarded host, and returns a function that stops it. */
export function startAgent(
  stack: Stack,
  document: string,
  options: Partial<AgentOptions> = {},
): () => Promise<void> {
  const [config, stopping] = [parseSoulConfig(document), new AbortController()];
  const { sid = "" } = config;
  const done = runAgent({
    config,
    sid,
    log: stack.log,
    collectFacts: () => factsOf(sid),
    signal: stopping.signal,
    ...options,
  });
  const stop = () => {
    stopping.abort();
    return done;
  };
  stack.defer(stop);
  return stop;
}

/** Registers and onboards a host. */
export async function enrol(
  stack: Stack,
  fleet: RunningFleet,
  sid: string,
  covens: string[] = [],
): Promise<void> {
  const { bootstrap_token = "" } = await registerHost(fleet, ADMIN, {
    sid,
    covens,
    transport: "agent",
  });
  await onboard(parseSoulConfig(soulDocument(stack, sid, [fleet.ports])), sid, bootstrap_token);
}

export async function untilOnline(
  { presence, sql }: RunningFleet,
  ...sids: string[]
): Promise<void> {
  await until(
    `${sids[0]} is online`,
    async () =>
      (await presence.online(sids)).size === sids.length &&
      (await sql`select from souls where sid = any(${sids}) and facts is null`).count === 0,
  );
}

/** Registers a host, starts its agent and waits until it is online. */
export async function addHost(
  stack: Stack,
  fleet: RunningFleet,
  sid: string,
  covens: string[] = [],
  keepers = [fleet.ports],
): Promise<() => Promise<void>> {
  await enrol(stack, fleet, sid, covens);
  const stop = startAgent(stack, soulDocument(stack, sid, keepers));
  await untilOnline(fleet, sid);
  return stop;
}

/** Returns the files of a service, written as JSON, which is valid YAML. */
export function serviceFiles(
  scenarios: Record<string, object>,
  manifest: object = {},
): Record<string, string> {
  return {
    "service.yml": JSON.stringify({
      name: "app",
      state_schema_version: 1,
      state_schema: { type: "object" },
      ...manifest,
    }),
    ...Object.fromEntries(
      Object.entries(scenarios).map((
        [name, body],
      ) => [`scenario/${name}/main.yml`, JSON.stringify({ name, ...body })]),
    ),
  };
}

/** Returns the files below a folder, for a repository. */
export function readFolder(root: string): Record<string, string> {
  const paths = readdirSync(root, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(
    paths.filter((path) => Deno.statSync(`${root}/${path}`).isFile)
      .map((path) => [path, Deno.readTextFileSync(`${root}/${path}`)]),
  );
}

/** A task that runs a command in `cwd`, with `$H` for its host and `$I` for its incarnation. */
export function shell(name: string, cwd: string, cmd: string, keys: object = {}): object {
  return {
    name,
    module: "core.cmd.shell",
    params: { cmd, cwd, env: { H: "${ soulprint.self.sid }", I: "${ incarnation.name }" } },
    failed_when: "register.self.exit_code != 0",
    ...keys,
  };
}

/** A command that appends to the file `$I.$H.began`, then waits until the file `$I.go` exists. */
export const GATE =
  'echo >>"$I.$H.began"; until [ -e "$I.go" ] || [ ! -e "$I.$H.began" ]; do sleep 0.1; done';

export interface Ended {
  readonly status: string;
  readonly error: string;
  /** The statuses of the run's hosts, ordered by SID. */
  readonly hosts: string;
}

export function ended({ sql }: Pick<Stack, "sql">, run: string | undefined): Promise<Ended> {
  ok(run);
  return until(`run ${run} has ended`, async () =>
    (await sql<Ended[]>`
      select status, coalesce(error, '') as error,
        (select string_agg(status, ' ' order by sid) from run_hosts where run = apply_id) as hosts
      from runs where apply_id = ${run} and status <> 'applying'`)[0]);
}

export async function succeeds(
  stack: Pick<Stack, "sql">,
  started: Promise<string | undefined> | string | undefined,
): Promise<Ended> {
  const end = await ended(stack, await started);
  ok(end.status === "success", end.error);
  return end;
}

/** Returns the status and state of an incarnation. */
export async function incarnationState({ sql }: Stack, name: string): Promise<[string, unknown]> {
  const [row] = await sql`select status, state from incarnations where name = ${name}`;
  return [row?.status, row?.state];
}

/** Dumps all rows of all tables. */
export async function dumpRows({ sql }: Stack): Promise<string> {
  const rows = await sql`
    select query_to_xml('select xmin, * from ' || tablename, false, false, '') as text
    from pg_tables where schemaname = 'public' order by tablename`;
  return rows.map((row) => row.text).join("");
}
