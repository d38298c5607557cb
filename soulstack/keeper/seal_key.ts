// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads and rotates the sealing key, which encrypts the secrets in the Keeper's database.
 *
 * During a rotation Vault holds both `key` and `next_key`. One transaction re-encrypts all rows, so
 * the database matches exactly one of the two keys wherever the rotation is interrupted.
 *
 * @module
 */

import { randomBytes } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import type { Backends } from "./backends.ts";
import { Presence } from "./cluster/presence.ts";
import { Seal } from "./ledger/seal.ts";
import { addField } from "./run_secrets.ts";
import { writeAudit } from "./store/audit.ts";
import type { Queries } from "./store/database.ts";
import type { Vault } from "./vault/vault.ts";

type Connected = Pick<Backends, "config" | "sql" | "vault">;

const REQUEST_OWNER = "concat_ws(' ', run, sid, passage)";

/** Every encrypted column, with the SQL expression for the owner that its values are bound to. */
const OWNERS: Readonly<Record<string, string>> = {
  "cadences.sealed_input": "cadence_id || ' input'",
  "incarnations.sealed_input": "name || ' applied input'",
  "incarnations.sealed_spec": "name || ' spec'",
  "incarnations.sealed_state": "name || ' state'",
  "known_secrets.sealed_texts": "owner || ' secrets'",
  "run_answers.sealed_body": REQUEST_OWNER,
  "run_requests.sealed_body": REQUEST_OWNER,
  "runs.sealed_order": "apply_id || ' order'",
  "runs.sealed_secrets": "apply_id || ' secrets'",
  "seal_check.sealed_text": "'check'",
  "task_results.sealed_output": "concat_ws(' ', run, sid, plan_index, 'output')",
  "voyages.sealed_input": "voyage_id || ' input'",
};

const ROWS_AT_ONCE = 50;

/** The path of the sealing key in Vault. */
export function sealKeyPath({ vault }: Backends["config"]): string {
  return `${vault.kv_mount}/keeper/seal-key`;
}

function generateKey(): string {
  return randomBytes(32).toString("hex");
}

/** Returns the key that the database is encrypted with; `undefined` before the first start. */
export async function findSealKey(
  sql: Queries,
  vault: Vault,
  path: string,
): Promise<string | undefined> {
  const [check] = await sql`select sealed_text from seal_check`;
  if (check === undefined) return undefined;
  const { key, next_key } = await vault.read(path) ?? {};
  for (const candidate of [key, next_key]) {
    if (typeof candidate !== "string") continue;
    try {
      new Seal(candidate).open("check", check.sealed_text);
      return candidate;
    } catch {
      // The database may be encrypted with the other key.
    }
  }
  throw new CodedError(
    "failedPrecondition",
    `Cannot start: "${path}" in Vault is not the key that the secrets in this database are encrypted with; restore it`,
  );
}

/** Loads the sealing key, and creates it on the first start. Throws if the key has changed. */
export async function openSeal(backends: Connected): Promise<Seal> {
  const { sql, vault, config } = backends;
  const key = await findSealKey(sql, vault, sealKeyPath(config));
  if (key !== undefined) return new Seal(key);
  const seal = new Seal(await addField(backends, sealKeyPath(config), "key", generateKey()));
  await sql`insert into seal_check (sealed_text) values (${seal.close("check", "")})
    on conflict do nothing`;
  return await openSeal(backends);
}

/**
 * Replaces the sealing key, and returns the number of re-encrypted values. `admin` must be allowed
 * to overwrite the key in Vault.
 */
export async function rotateSealKey(
  { config, sql: database, redis }: Connected & Pick<Backends, "redis">,
  admin: Vault,
): Promise<number> {
  const path = sealKeyPath(config);
  const next = generateKey();
  const presence = new Presence(redis, config.kid, config.timings.lease);
  await requireIdle(database, await presence.watchInstances());
  const count = await database.begin(async (sql) => {
    // A Keeper that starts now waits for this lock. One that started earlier is found below.
    await sql`lock table seal_check in access exclusive mode`;
    await requireIdle(sql, await presence.instances());
    const key = await findSealKey(sql, admin, path);
    if (key === undefined) {
      throw new CodedError(
        "failedPrecondition",
        "There is no sealing key yet: a Keeper creates it at its first start",
      );
    }
    await admin.write(path, { key, next_key: next });
    const values = await reencrypt(sql, new Seal(key), new Seal(next));
    await writeAudit(sql, { aid: null, source: "keeper_internal" }, "seal-key.rotated", { values });
    return values;
  });
  await database.begin(async (sql) => {
    // Another rotation may have finished in the meantime.
    await sql`lock table seal_check in access exclusive mode`;
    await admin.write(path, { key: await findSealKey(sql, admin, path) ?? next });
  });
  return count;
}

async function requireIdle(sql: Queries, instances: readonly string[]): Promise<void> {
  const refuse = (reason: string) =>
    new CodedError("failedPrecondition", `Cannot rotate the sealing key: ${reason}`);
  if (instances.length > 0) throw refuse(`stop these Keepers first: ${instances.join(", ")}`);
  // The requests of a run are recognized by digests, which cannot be converted to another key.
  const [run] = await sql`select apply_id from runs where status = 'applying' limit 1`;
  if (run !== undefined) {
    throw refuse(
      `run ${run.apply_id} has not ended: start a Keeper, and wait for the run or cancel it`,
    );
  }
}

async function reencrypt(sql: Queries, from: Seal, to: Seal): Promise<number> {
  const columns = await sql<{ table: string; column: string }[]>`
    select table_name as table, column_name as column from information_schema.columns
    where table_schema = current_schema() and starts_with(column_name, 'sealed_')`;
  let count = 0;
  for (const { table, column } of columns) {
    const owner = OWNERS[`${table}.${column}`];
    if (owner === undefined) {
      throw new CodedError(
        "internal",
        `Cannot rotate the sealing key: unknown column "${table}.${column}"`,
      );
    }
    const rows = await sql`
      select ctid::text as id from ${sql(table)} where ${sql(column)} is not null for update`;
    for (let at = 0; at < rows.length; at += ROWS_AT_ONCE) {
      const ids = rows.slice(at, at + ROWS_AT_ONCE).map(({ id }) => id);
      const batch = await sql`
        select ctid::text as id, ${sql.unsafe(owner)} as owner, ${sql(column)} as sealed
        from ${sql(table)} where ctid = any(${ids}::text[]::tid[])`;
      await Promise.all(
        batch.map(({ id, owner, sealed }) =>
          sql`update ${sql(table)} set ${sql(column)} = ${to.close(owner, from.open(owner, sealed))}
          where ctid = ${id}::text::tid`
        ),
      );
    }
    count += rows.length;
  }
  return count;
}
