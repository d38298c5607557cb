// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Migrates the Keeper's PostgreSQL schema. Never change a released migration file: add a new one.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import operators from "./001_operators.sql" with { type: "text" };
import hosts from "./002_hosts.sql" with { type: "text" };
import runScopes from "./003_run_scopes.sql" with { type: "text" };
import runOptions from "./004_run_options.sql" with { type: "text" };
import voyages from "./005_voyages.sql" with { type: "text" };
import roleScopes from "./006_role_scopes.sql" with { type: "text" };
import cloud from "./007_cloud.sql" with { type: "text" };
import taskOutput from "./008_task_output.sql" with { type: "text" };
import drift from "./009_drift.sql" with { type: "text" };
import resumableRequests from "./010_resumable_requests.sql" with { type: "text" };
import pendingTasks from "./011_pending_tasks.sql" with { type: "text" };
import checkedHosts from "./012_checked_hosts.sql" with { type: "text" };
import taskProgress from "./013_task_progress.sql" with { type: "text" };
import knownSecrets from "./014_known_secrets.sql" with { type: "text" };
import savedChecks from "./015_saved_checks.sql" with { type: "text" };
import roleSchedules from "./016_role_schedules.sql" with { type: "text" };
import destroyedSecrets from "./017_destroyed_secrets.sql" with { type: "text" };
import type { Database, Queries } from "./database.ts";

/** The migrations in order. Schema version N is the result of the first N. */
export const MIGRATIONS: readonly string[] = [
  operators,
  hosts,
  runScopes,
  runOptions,
  voyages,
  roleScopes,
  cloud,
  taskOutput,
  drift,
  resumableRequests,
  pendingTasks,
  checkedHosts,
  taskProgress,
  knownSecrets,
  savedChecks,
  roleSchedules,
  destroyedSecrets,
];

/** Returns the schema version, or 0 for an empty database. Throws if it is newer than `known`. */
export async function readSchemaVersion(sql: Queries, known = MIGRATIONS.length): Promise<number> {
  const tables = await sql`select 1 from pg_tables
    where tablename = 'schema_versions' and schemaname = current_schema()`;
  if (tables.length === 0) return 0;
  const [row] = await sql<
    { version: number }[]
  >`select max(version) as version from schema_versions`;
  const version = row?.version ?? 0;
  if (version <= known) return version;
  throw new CodedError(
    "failedPrecondition",
    `Cannot use PostgreSQL: its schema has version ${version}, but this Keeper supports up to ${known}: run a newer Keeper`,
  );
}

/**
 * Applies the missing migrations, each in a transaction. A lock serializes instances that start
 * together.
 */
export async function migrate(database: Database, migrations = MIGRATIONS): Promise<void> {
  for (let isDone = false; !isDone;) {
    isDone = await database.begin(async (sql) => {
      await sql`select pg_advisory_xact_lock(hashtext('keeper schema'))`;
      const version = await readSchemaVersion(sql, migrations.length);
      const next = migrations[version];
      if (next === undefined) return true;
      try {
        await sql`create table if not exists schema_versions (
          version integer primary key, applied_at timestamptz not null default now())`;
        await sql.unsafe(next).simple();
        await sql`insert into schema_versions (version) values (${version + 1})`;
      } catch (cause) {
        throw new CodedError(
          "failedPrecondition",
          `Cannot migrate the schema in PostgreSQL to version ${version + 1}`,
          { cause },
        );
      }
      return false;
    });
  }
}
