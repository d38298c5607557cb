// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `keeper init`: creates the first operator and their token. It needs the Keeper's
 * configuration file instead of a login.
 *
 * @module
 */

import { randomBytes } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { VAULT_PREFIX } from "../../destiny/secrets.ts";
import { connect } from "../backends.ts";
import type { KeeperConfig } from "../config/config.ts";
import { writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { migrate } from "../store/migrations.ts";
import { openTokens } from "./tokens.ts";

/** The format of an operator's ID (AID). */
export const AID = /^[a-z0-9][a-z0-9._@-]{1,127}$/;

export interface InitOptions {
  readonly aid: string;
  /** Issues a new token for an existing operator. */
  readonly reissue?: boolean | undefined;
  /**
   * Saves the token. Called before the commit, so that a failure to save it creates no operator.
   */
  readonly keep: (jwt: string) => void;
}

/** Creates the database schema, the signing key if Vault has none, and the first operator. */
export async function initKeeper(
  config: KeeperConfig,
  log: Logger,
  { aid, reissue, keep }: InitOptions,
): Promise<void> {
  await using connected = await connect(config, log);
  const { vault } = connected;
  await migrate(connected.sql);
  await connected.sql.begin(async (sql) => {
    await sql`lock table operators in exclusive mode`;
    if (!reissue) await insertFirst(sql, aid);
    else if (
      (await sql`select 1 from operators where aid = ${aid} and revoked_at is null`).length === 0
    ) {
      throw new CodedError(
        "notFound",
        `Operator "${aid}" does not exist or is revoked, so no token can be reissued for this account`,
      );
    }
    const [path = "", field = "signing_key"] = config.auth.jwt.signing_key_ref.slice(
      VAULT_PREFIX.length,
    ).split("#");
    if (await vault.read(path) === undefined) {
      await vault.write(path, { [field]: randomBytes(32).toString("base64") });
    }
    await writeAudit(
      sql,
      { aid: null, source: "keeper_internal" },
      reissue ? "operator.token-issued" : "operator.created",
      { aid },
    );
    const tokens = await openTokens(config, vault);
    keep((await tokens.issue(aid, config.auth.jwt.ttl_bootstrap)).jwt);
  });
}

async function insertFirst(sql: Queries, aid: string): Promise<void> {
  const { count } = await sql`insert into operators (aid)
    select ${aid} where not exists (select 1 from operators)`;
  if (count === 0) {
    throw new CodedError(
      "alreadyExists",
      'An operator already exists: add others with "soulctl operator create", or replace a lost token with --reissue',
    );
  }
  await sql`insert into role_operators (aid, role) values (${aid}, 'cluster-admin')`;
}

/** Throws if the database has no operator. */
export async function requireOperator(sql: Queries): Promise<void> {
  if ((await sql`select 1 from operators limit 1`).length > 0) return;
  throw new CodedError(
    "failedPrecondition",
    'There is no operator yet: run "keeper init --archon NAME" to create the first administrator account',
  );
}
