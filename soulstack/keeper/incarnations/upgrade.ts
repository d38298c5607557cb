// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Moves an incarnation (service instance) to another Git ref of its service and migrates its state,
 * in one transaction. No host is changed, so the incarnation has the status `drift` afterwards.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { newUlid } from "../../../lib/base/ulid.ts";
import { Findings, formatFinding } from "../../destiny/finding.ts";
import { changedFields, storedInputAfter } from "../../destiny/input/stored.ts";
import { describeEntries } from "../../destiny/plan/journal_entry.ts";
import { Secrets } from "../../destiny/secrets.ts";
import { migrateState } from "../../destiny/state/migrate.ts";
import { toJson } from "../../destiny/value.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import { commitState } from "../runs/ending.ts";
import { secretPathsOf, stateOf, storedInputOf } from "../runs/input.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { FREE, getIncarnation, type Incarnation, takeIncarnation } from "../store/incarnations.ts";
import { entriesOf, readJournal } from "../store/journal.ts";
import { jsonb } from "../store/records.ts";

/** An upgrade that keeps the state needs no empty journal: it may bring the correction. */
async function requireEmptyJournal(sql: Queries, { service, name }: Incarnation): Promise<void> {
  const [open] = describeEntries(entriesOf(await readJournal(sql, service, name)));
  if (open === undefined) return;
  throw problem(
    "conflict",
    `Cannot migrate the state of "${name}", because the journal has the open ${open}: first repeat that run, or close the entry with "soulctl journal close"; if the branch has moved, upgrade to a commit before the migration for that`,
  );
}

/** Returns the ID of the already finished run that records the upgrade. */
export async function upgradeIncarnation(
  { sql: database, seal, catalogue }: Fleet,
  actor: Actor,
  name: string,
  ref: string,
): Promise<string> {
  const incarnation = await getIncarnation(database, seal, name, FREE);
  const { service, state_schema_version: version } = incarnation;
  const pin = await catalogue.pinService(service, ref);
  const definition = await catalogue.service(pin);
  if (definition.stateVersion < version) {
    throw problem(
      "validation-failed",
      `The state of "${name}" has schema version ${version}, but the service at "${ref}" uses version ${definition.stateVersion}: migrations go forward only`,
    );
  }
  const [findings, secrets] = [new Findings(), new Secrets(() => undefined)];
  secrets.hide(incarnation.hidden);
  // If creation never succeeded, there is no state to migrate, and the upgrade to a fixed service
  // must be possible.
  const [reached] = await database`
    select 1 from state_history where incarnation = ${name} and not is_migration limit 1`;
  const stored = { ...stateOf(incarnation), secretPaths: secretPathsOf(incarnation, definition) };
  const state = !reached && Object.keys(incarnation.state).length === 0
    ? stored
    : findings.attempt(() => migrateState(definition, stored, version, secrets));
  const error = findings.list().map(formatFinding).join("\n") || null;
  const run = {
    apply_id: newUlid(),
    kind: "upgrade",
    incarnation: name,
    scenario: "migration",
    commit: pin.commit,
    started_by: actor.aid,
  } as const;
  await database.begin(async (sql) => {
    await takeIncarnation(
      sql,
      seal,
      incarnation,
      run.apply_id,
      state ? "applying" : "migration_failed",
    );
    await sql`
      insert into runs (apply_id, kind, incarnation, service, scenario, ref, commit, is_dry, input,
        status, error, started_by, finished_at)
      values (${run.apply_id}, ${run.kind}, ${name}, ${service}, ${run.scenario}, ${ref}, ${pin.commit},
        false, '{}', ${state ? "success" : "failed"}, ${error}, ${actor.aid}, now())`;
    if (state === undefined) {
      const details = { apply_id: run.apply_id, to_version: ref, reason: error };
      await sql`update incarnations set status_details = ${
        jsonb(sql, details)
      } where name = ${name}`;
    } else {
      if (!isDeepStrictEqual(toJson(state.value), incarnation.state)) {
        await requireEmptyJournal(sql, incarnation);
      }
      await commitState(sql, seal, run, state, secrets);
      const changed = changedFields(stateOf(incarnation), state);
      const { newerState } = storedInputAfter(storedInputOf(incarnation), changed);
      await sql`
        update incarnations set ref = ${ref}, state_schema_version = ${definition.stateVersion},
          newer_state = ${[...newerState]}
        where name = ${name}`;
    }
    await writeAudit(sql, actor, "incarnation.upgrade_started", {
      incarnation: name,
      from_version: incarnation.ref,
      to_version: ref,
      migrated: state !== undefined,
    }, run.apply_id);
  });
  return run.apply_id;
}
