// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A compiled Keeper and the workload that the Soul Stack benchmarks share. All processes share the
 * cores, and PostgreSQL does not sync.
 *
 * @module
 */

import { strictEqual } from "node:assert";
import { systemClock } from "../../lib/base/clock.ts";
import { hashOfToken } from "../../soulstack/keeper/hosts/registry.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import { writeExecutable } from "../support/program.ts";
import { runProgram } from "../support/run_program.ts";
import { serviceFiles, soulDocument } from "../keeper/agents.ts";
import type { Stack } from "../keeper/harness.ts";
import { postRun, startKeeperProcess } from "../keeper/processes.ts";
import { FILES } from "./keeper_peers.ts";

const SELF = "${ soulprint.self.sid }";

export function namesOf(kind: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${kind}-${index}.test`);
}

export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Returns the tasks that write {@linkcode FILES}. */
export function fileTasks({ folder }: Stack): object[] {
  return FILES.map((name) => ({
    name,
    module: "core.line.present",
    params: { path: `${folder}/out/${SELF}.${name}`, line: SELF, create: true },
  }));
}

/** Times a command, and then checks that it wrote the expected files. */
export async function timeFiles(
  { folder }: Stack,
  sids: readonly string[],
  apply: () => Promise<unknown>,
): Promise<number> {
  await Deno.mkdir(`${folder}/out`);
  const ms = await timed(apply);
  for (const sid of sids) {
    for (const name of FILES) {
      strictEqual(await Deno.readTextFile(`${folder}/out/${sid}.${name}`), `${sid}\n`);
    }
  }
  await Deno.remove(`${folder}/out`, { recursive: true });
  return ms;
}

export async function untilConnected({ sql }: Stack): Promise<void> {
  const isMissing = async () =>
    (await sql`select from souls where facts is null limit 1`).count > 0;
  while (await isMissing()) await systemClock.sleep(25);
}

/** Starts the Keeper with the service `app`, which has the scenarios `files` and `idle`. */
export async function startBenchKeeper(stack: Stack, overrides: object = {}) {
  const { folder, sql } = stack;
  const [program, credentials] = [`${folder}/batuta`, `${folder}/credentials`];
  await writeExecutable(program);
  // An empty code cache, as after an upgrade: that start needs the most memory.
  Deno.env.set("DENO_DIR", `${folder}/runtime`);
  const keeper = await startKeeperProcess(stack, "bench", overrides, [program]);
  const idle = [..."abcde"].map((name) => ({
    name,
    module: "core.noop.run",
    params: { host: SELF },
  }));
  await stack.register(
    "app",
    serviceFiles({ files: { tasks: fileTasks(stack) }, idle: { tasks: idle } }),
  );
  await Deno.writeTextFile(
    credentials,
    JSON.stringify({ keeper_url: keeper.url, archon_jwt: stack.token }),
    { mode: 0o600 },
  );
  return {
    ...keeper,
    program,
    /** Enrolls agents and returns the `soul.yml` of each. */
    async enrolAll(sids: string[]): Promise<string[]> {
      await sql`insert into souls (sid, transport) select unnest(${sids}::text[]), 'agent'`;
      await sql`
    insert into bootstrap_tokens (sid, token_hash, expires_at)
    select unnest(${sids}::text[]), unnest(${
        sids.map(hashOfToken)
      }::text[]), now() + interval '1h'`;
      // All agents share this process, so on a busy machine a handshake takes long.
      const [documentOf, left] = [
        (sid: string) =>
          soulDocument(stack, sid, [keeper.ports], { retry: { handshake_timeout: "2m" } }),
        sids.values(),
      ];
      await Promise.all(Array.from({ length: 4 }, async () => {
        for (const sid of left) await onboard(parseSoulConfig(documentOf(sid)), sid, sid);
      }));
      return sids.map(documentOf);
    },
    incarnate: (name: string, sids: readonly string[]) =>
      postRun(stack, keeper.url, "incarnations", {
        name,
        service: "app",
        hosts: sids.map((sid) => ({ sid })),
      }),
    /** Runs the scenario `files` with `soulctl`. */
    applyFiles: (name: string) =>
      runProgram(program, [
        ..."soulctl incarnation run".split(" "),
        name,
        "files",
        "--wait",
        "--config",
        credentials,
      ]),
  };
}
