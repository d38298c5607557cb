// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the secrets that the runs of an incarnation (service instance) or a destiny have used. A
 * run stores its secrets before it sends a request, so later runs mask them however it ends.
 *
 * @module
 */

import type { SecretHistory } from "../ledger/driver.ts";
import type { Seal } from "../ledger/seal.ts";
import type { Database, Queries } from "./database.ts";
import type { RunRow } from "./runs.ts";

/** Bounds the row of an incarnation whose secrets change with each run. The oldest are dropped. */
const MAX_TEXTS = 100_000;

/** The start of an encrypted value is its nonce, which changes with each write. */
const VERSION_LENGTH = 16;

function ownerOf({ incarnation, service }: Pick<RunRow, "incarnation" | "service">): string {
  return incarnation === null ? `destiny ${service}` : `incarnation ${incarnation}`;
}

export function secretHistory(database: Database, seal: Seal, run: RunRow): SecretHistory {
  const owner = ownerOf(run);
  const open = (sealed: string | null | undefined) =>
    sealed ? seal.openJson<string[]>(`${owner} secrets`, sealed) : [];
  const holdsLock = run.incarnation !== null && !run.is_dry;
  const stored = new Set<string>();
  let version: string | undefined;
  return {
    async readChanges() {
      if (holdsLock && version !== undefined) return undefined;
      const [row] = await database`
        select sealed_texts, is_incomplete from known_secrets where owner = ${owner}
          and coalesce(left(sealed_texts, ${VERSION_LENGTH}), 'none') <> ${version ?? ""}`;
      version = row ? row.sealed_texts?.slice(0, VERSION_LENGTH) ?? "none" : version ?? "";
      if (row === undefined) return undefined;
      const texts = open(row.sealed_texts);
      for (const text of texts) stored.add(text);
      return { texts, isIncomplete: row.is_incomplete };
    },
    async add(texts) {
      if (texts.isSubsetOf(stored)) return;
      await database.begin(async (sql) => {
        const [row] = await sql`
          insert into known_secrets (owner) values (${owner})
          on conflict (owner) do update set owner = excluded.owner returning sealed_texts`;
        const earlier = new Set(open(row?.sealed_texts));
        // A check writes to no host, so its secrets must not displace others.
        const kept = run.is_dry
          ? [...earlier.union(texts)].slice(0, MAX_TEXTS)
          : [...earlier.difference(texts), ...texts].slice(-MAX_TEXTS);
        await sql`
          update known_secrets set sealed_texts = ${seal.closeJson(`${owner} secrets`, kept)}
          where owner = ${owner}`;
      });
      for (const text of texts) stored.add(text);
    },
  };
}

/** Call when a complete run has rewritten the files, so that they have no unrecorded secrets. */
export async function markSecretsComplete(sql: Queries, run: RunRow): Promise<void> {
  await sql`
    update known_secrets set is_incomplete = false where owner = ${ownerOf(run)} and is_incomplete`;
}

/** Call when the `destroy` scenario has removed an incarnation from its hosts. */
export async function forgetSecrets(sql: Queries, run: RunRow): Promise<void> {
  await sql`delete from known_secrets where owner = ${ownerOf(run)}`;
}
