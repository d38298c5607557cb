// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the Keeper's PostgreSQL connection pool. @module */

import postgres from "postgres";
import { CodedError } from "../../../lib/base/errors.ts";
import type { KeeperConfig } from "../config/config.ts";

/** The connection pool. */
export type Database = postgres.Sql;

/** The pool or a transaction. */
export type Queries = postgres.ISql;

/** A parameter for a `jsonb` column. */
export function json(sql: Queries, value: unknown): postgres.Parameter {
  return sql.json(value as postgres.JSONValue);
}

/** URL parameters of libpq that the driver would send to the server as settings. */
const CLIENT_PARAMETERS =
  /(?<=[?&])(?:keepalives\w*|tcp_user_timeout|gssencmode=(?:disable|prefer))(?:=[^&]*)?(?:&|$)/g;

/**
 * Ends every transaction that stays idle, so that a frozen instance cannot block the others with
 * its locks. PgBouncer refuses this setting at connection start, and may share the connection.
 */
function limitIdleTransactions(database: Database, timeoutMs: number): void {
  type Work = (sql: postgres.TransactionSql) => unknown;
  const begin = database.begin.bind(database);
  database.begin = ((...args: [Work] | [string, Work]) => {
    const [mode, work] = args.length === 1 ? ["", ...args] : args;
    return begin(mode, async (sql) => {
      await sql.unsafe(`set local idle_in_transaction_session_timeout = ${Math.ceil(timeoutMs)}`);
      return await work(sql);
    });
  }) as Database["begin"];
}

/** Opens the connection pool and tests it with a query. */
export async function openDatabase(
  dsn: string,
  { pool, timeout }: KeeperConfig["postgres"],
): Promise<Database> {
  if (!/^postgres(?:ql)?:\/\/[^/?]*(?:[/?][^@]*)?$/.test(dsn.trim())) {
    throw new CodedError(
      "invalidArgument",
      'Cannot use PostgreSQL: postgres.dsn_ref must lead to a URL such as "postgres://user:password@host/database", with "/" and "?" in the password percent-encoded',
    );
  }
  const seconds = timeout / 1000;
  const sql = postgres(dsn.trim().replace(CLIENT_PARAMETERS, ""), {
    ...pool,
    idle_timeout: 60,
    connect_timeout: Math.min(seconds, 10),
    queue_timeout: seconds,
    query_timeout: seconds,
    cancel_timeout: 1,
    backoff: (retries) => Math.min(retries / 10, 1),
    onnotice: () => {},
    connection: { application_name: "keeper" },
  });
  limitIdleTransactions(sql, timeout / 2);
  try {
    await sql`select 1`;
    return sql;
  } catch (cause) {
    await sql.end({ timeout: 0 });
    throw new CodedError("unavailable", `Cannot use PostgreSQL at "${sql.options.host}"`, {
      cause,
    });
  }
}

/** The codes of a closed socket, and the SQLSTATEs of a connection that the server has ended. */
const CONNECTION_FAILURES = /^(?:CONNECTION_CLOSED|ECONNRESET|ECONNREFUSED|EPIPE|57P0[1235])$/;

/** Whether a statement failed because its connection was lost, as in a restart or a failover. */
export function isConnectionFailure(error: unknown): boolean {
  return error instanceof Error && "code" in error && CONNECTION_FAILURES.test(String(error.code));
}
