// SPDX-License-Identifier: AGPL-3.0-or-later

/** Upgrades the database of an earlier release, and compares its content. @module */

import assert from "node:assert/strict";
import { openTokens } from "../../soulstack/keeper/access/tokens.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { type Database, openDatabase } from "../../soulstack/keeper/store/database.ts";
import { MIGRATIONS, readSchemaVersion } from "../../soulstack/keeper/store/migrations.ts";
import type { Stack } from "./harness.ts";
import { type Ask, byRest, type Reply } from "./operator.ts";

/** Gives the stack's Keepers an empty database, and returns its address. */
export async function useEmptyDatabase({ services, sql }: Stack): Promise<string> {
  const dsn = services.postgres.dsn.replace("/postgres?", "/released?");
  await sql`create database released`;
  services.vault.secrets.set("secret/keeper/postgres", { dsn });
  return dsn;
}

/** Returns a function that reads all rows, with the columns that the tables have now. */
async function readerOf(sql: Database): Promise<() => Promise<string[]>> {
  const tables = await sql`
    select table_name::text as name, array_agg(column_name::text order by column_name) as columns
    from information_schema.columns
    where table_schema = 'public' and table_name <> 'schema_versions' group by table_name`;
  return async () =>
    (await Promise.all(
      tables.map(async ({ name, columns }) =>
        (await sql`select ${sql(columns as string[])} from ${sql(name)}`).map((row) =>
          `${name} ${JSON.stringify(row)}`
        )
      ),
    )).flat().sort();
}

/** Reduces a reply to the fields that the release returned. */
export function project(actual: Reply, expected: Reply): unknown {
  // Up to 0.7.0, a reference was masked like a value.
  if (expected === "REDACTED" && String(actual).startsWith("vault:")) return expected;
  if (Array.isArray(actual)) return actual.map((item, index) => project(item, expected?.[index]));
  if (!actual || !expected || typeof expected !== "object") return actual;
  return Object.fromEntries(
    Object.keys(expected).map((key) => [key, project(actual[key], expected[key])]),
  );
}

/** Starts a Keeper on a database, and asserts that its migrations keep every stored value. */
export async function upgradeDatabase(stack: Stack, dsn: string, minRows: number) {
  const sql = await openDatabase(dsn, parseKeeperConfig(stack.document("a")).postgres);
  stack.defer(() => sql.end());
  const readRows = await readerOf(sql);
  const before = await readRows();
  const { url, fleet } = await stack.startKeeper("a", { reaper: { enabled: false } });
  assert.equal(await readSchemaVersion(sql), MIGRATIONS.length);
  assert.ok(before.length > minRows, `${before.length} rows`);
  assert.deepEqual(await readRows(), before);
  const tokens = await openTokens(fleet.config, fleet.vault);
  return { sql, url, fleet, tokens, admin: byRest(url, (await tokens.issue("admin")).jwt) };
}

/** Asserts that an operation returns all that it returned in the release. */
export async function assertSameReply(
  admin: Ask,
  name: string,
  input: object,
  expected: Reply,
): Promise<void> {
  // These fields came from Redis, which needs no backup.
  for (const host of name === "soul.list" ? expected.items : []) {
    for (const key of ["status", "online", "last_seen_at", "last_seen_by_kid"]) delete host[key];
  }
  assert.deepEqual(project(await admin(name, { ...input }), expected), expected, name);
}
