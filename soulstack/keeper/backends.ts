// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Connects to the Keeper's backends: Vault, PostgreSQL and Redis. The Keeper starts only if all of
 * them are available.
 *
 * @module
 */

import type { Redis } from "ioredis";
import { Registry } from "prom-client";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { closeRedis, openRedis } from "./cluster/redis.ts";
import { createSignals, type Signals } from "./cluster/signals.ts";
import type { KeeperConfig } from "./config/config.ts";
import { openPrograms, type Programs } from "./programs/programs.ts";
import { Catalogue } from "./sources/catalogue.ts";
import { Git } from "./sources/git.ts";
import { type Database, openDatabase } from "./store/database.ts";
import { migrate } from "./store/migrations.ts";
import { openVault, type Vault } from "./vault/vault.ts";

export interface Backends {
  readonly config: KeeperConfig;
  readonly log: Logger;
  readonly sql: Database;
  readonly redis: Redis;
  readonly signals: Signals;
  readonly vault: Vault;
  readonly programs: Programs;
  readonly catalogue: Catalogue;
  readonly metrics: Registry;
}

/**
 * Connects without writing. Vault has the credentials for PostgreSQL and Redis, whose errors are
 * reported together.
 */
export async function connect(
  config: KeeperConfig,
  log: Logger,
): Promise<Omit<Backends, "programs" | "catalogue"> & AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const metrics = new Registry();
  const vault = stack.adopt(await openVault(config.vault, log, metrics), (each) => each.close());
  const faults: string[] = [];
  const note = (error: unknown) => void faults.push(formatError(error));
  const sql = await vault.resolve(config.postgres.dsn_ref, "dsn").then((dsn) =>
    openDatabase(dsn, config.postgres)
  ).catch(note);
  stack.defer(() => sql?.end({ timeout: 1 }));
  const dial = async () => stack.adopt(await openRedis(config.redis, vault, log), closeRedis);
  const redis = await dial().catch(note);
  if (sql === undefined || redis === undefined) {
    throw new CodedError("unavailable", faults.join("\n"));
  }
  const signals = createSignals(redis, await dial());
  const opened = stack.move();
  return {
    config,
    log,
    metrics,
    vault,
    sql,
    redis,
    signals,
    [Symbol.asyncDispose]: () => opened.disposeAsync(),
  };
}

/** Connects to the backends and migrates the database schema. Disposing `stack` closes them. */
export async function openBackends(
  config: KeeperConfig,
  log: Logger,
  stack: AsyncDisposableStack,
): Promise<Backends> {
  const connected = stack.use(await connect(config, log));
  await migrate(connected.sql);
  const programs = stack.adopt(
    await openPrograms(config.cloud.drivers.map(({ path }) => path)),
    (each) => each.close(),
  );
  return {
    ...connected,
    programs,
    catalogue: new Catalogue(connected.sql, new Git(programs, config.git)),
  };
}

/** A backend that does not answer in this time counts as unreachable. */
export const PROBE_MS = 2000;

/** Returns the backends (Vault, PostgreSQL, Redis) that are unreachable now. */
export async function listUnreachable({ sql, redis, vault }: Backends): Promise<string[]> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(late.reject, PROBE_MS);
  const probes = {
    Vault: vault.call("GET", "auth/token/lookup-self"),
    PostgreSQL: sql`select 1`,
    Redis: redis.ping(),
  };
  const names = await Promise.all(
    Object.entries(probes).map(([name, probe]) =>
      Promise.race([probe, late.promise]).then(() => [], () => [name])
    ),
  );
  clearTimeout(timer);
  return names.flat();
}
