// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the secrets that the runs of an incarnation (service instance) or a destiny have used. A
 * run stores its secrets before it sends a request, so later runs mask them however it ends: those
 * of the same owner, and those on the same host. Other runs do not, because their diffs would
 * confirm a guess. The secrets outlive their incarnation, because `destroy` may leave files behind.
 *
 * @module
 */

import type { SecretHistory } from "../ledger/driver.ts";
import type { Seal } from "../ledger/seal.ts";
import type { Database, Queries } from "./database.ts";
import { jsonb } from "./records.ts";

/** Bounds the row of an incarnation whose secrets change with each run. The oldest are dropped. */
const MAX_TEXTS = 100_000;

/** The start of an encrypted value is its nonce, which changes with each write. */
const VERSION_LENGTH = 16;

interface OwnedRun {
  readonly incarnation: string | null;
  /** Of a push: its destiny. */
  readonly service: string;
  readonly is_dry: boolean;
}

function ownerOf({ incarnation, service }: OwnedRun): string {
  return incarnation === null ? `destiny ${service}` : `incarnation ${incarnation}`;
}

export function secretHistory(database: Database, seal: Seal, run: OwnedRun): SecretHistory {
  const owner = ownerOf(run);
  const open = (of: string, sealed: string | null | undefined) =>
    sealed ? seal.openJson<string[]>(`${of} secrets`, sealed) : [];
  const [stored, known, versions] = [
    new Set<string>(),
    new Set<string>(),
    new Map<string, string>(),
  ];
  let isIncomplete = false;
  return {
    async readChanges(sids) {
      const rows = await database`
        select owner, sealed_texts, is_incomplete, version from known_secrets,
          lateral (select coalesce(left(sealed_texts, ${VERSION_LENGTH}), '') as version) nonce
        where owner in (select ${owner}::text
            union select owner from secret_hosts where sid = any(${[...sids]}))
          and version is distinct from ${jsonb(database, Object.fromEntries(versions))} ->> owner`;
      for (const row of rows) {
        const texts = open(row.owner, row.sealed_texts);
        versions.set(row.owner, row.version);
        for (const text of texts) known.add(text);
        if (row.owner !== owner) continue;
        for (const text of texts) stored.add(text);
        isIncomplete = row.is_incomplete;
      }
      return rows.length === 0 ? undefined : { texts: [...known], isIncomplete };
    },
    async add(texts) {
      if (texts.isSubsetOf(stored)) return;
      await database.begin(async (sql) => {
        const [row] = await sql`
          insert into known_secrets (owner) values (${owner})
          on conflict (owner) do update set owner = excluded.owner returning sealed_texts`;
        const earlier = new Set(open(owner, row?.sealed_texts));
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

/** Records that the owner of a run may leave secrets on these hosts. An ad-hoc command has none. */
export async function addSecretHosts(sql: Queries, run: string, sids: string[]): Promise<void> {
  await sql`
    insert into secret_hosts (sid, owner)
    select sid, coalesce('incarnation ' || incarnation, 'destiny ' || service)
    from runs, unnest(${sids}::text[]) sid where apply_id = ${run} and kind <> 'errand'
    order by sid on conflict do nothing`;
}

/** Call when a complete run has rewritten the files, so that they have no unrecorded secrets. */
export async function markSecretsComplete(sql: Queries, run: OwnedRun): Promise<void> {
  await sql`
    update known_secrets set is_incomplete = false where owner = ${ownerOf(run)} and is_incomplete`;
}

/** Returns the secrets that runs may have left on a host. */
export async function readHostSecrets(sql: Queries, seal: Seal, sid: string): Promise<string[]> {
  const rows = await sql`
    select owner, sealed_texts from known_secrets join secret_hosts using (owner)
    where sid = ${sid} and sealed_texts is not null`;
  return rows.flatMap((row) => seal.openJson<string[]>(`${row.owner} secrets`, row.sealed_texts));
}
