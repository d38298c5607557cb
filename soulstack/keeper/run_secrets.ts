// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Vault access for runs: reads the secrets of services, and stores generated secrets.
 *
 * @module
 */

import { codeOf, formatError } from "../../lib/base/errors.ts";
import type { Json } from "../destiny/value.ts";
import type { Backends } from "./backends.ts";

/** Service authors must not be able to read the Keeper's own credentials. */
export function isReservedSecret(
  { vault, postgres, redis, auth }: Backends["config"],
  path: string,
): boolean {
  const own = [
    postgres.dsn_ref,
    redis.password_ref,
    redis.sentinel.password_ref,
    auth.jwt.signing_key_ref,
  ];
  const plain = (text: string) =>
    text.replace(/^vault:|#.*/g, "").replace("/data/", "/").toLowerCase();
  return own.some((reference) => reference && plain(reference) === plain(path)) ||
    [`${vault.kv_mount}/keeper`, `${vault.kv_mount}/internal`].some((folder) =>
      `${plain(path)}/`.startsWith(`${plain(folder)}/`)
    );
}

/**
 * Returns the fields at a path, `null` if there are none, or a string that says why they cannot be
 * read. Throws only if Vault is unavailable.
 */
export async function fetchSecret({ vault, config }: Backends, path: string): Promise<Json> {
  if (isReservedSecret(config, path)) {
    return `Services and destinies may not use "${path}": this secret is reserved for the Keeper`;
  }
  try {
    return await vault.read(path) as Json ?? null;
  } catch (error) {
    if (codeOf(error) === "unavailable") throw error;
    return formatError(error);
  }
}

/**
 * Stores a field unless it exists, and returns its final value. A lock serializes the instances.
 */
export function addField(
  { sql: database, vault }: Pick<Backends, "sql" | "vault">,
  path: string,
  field: string,
  value: string,
): Promise<string> {
  return database.begin(async (sql) => {
    await sql`select pg_advisory_xact_lock(hashtextextended(${`vault ${path}`}, 0))`;
    const fields = await vault.read(path) ?? {};
    const there = Object.hasOwn(fields, field) ? String(fields[field] ?? "") : "";
    if (there === "") await vault.write(path, { ...fields, [field]: value });
    return there || value;
  });
}
