// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and locks the database row of an incarnation (service instance). Secrets in its spec and
 * state are stored encrypted, next to a masked copy.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { findSecretPaths, type Path } from "../../destiny/redaction.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import { type Reference, type Traced, withReferences } from "../../destiny/input/references.ts";
import { fromJson, mapOf, toJson } from "../../destiny/value.ts";
import { problem } from "../problem.ts";
import type { Seal } from "../ledger/seal.ts";
import type { Queries } from "./database.ts";
import { mapTexts, storableText } from "./records.ts";

export type IncarnationStatus =
  | "ready"
  | "applying"
  | "error_locked"
  | "migration_failed"
  | "drift"
  | "destroying"
  | "destroy_failed";

/** The results of a drift check. It is `unchecked` if it found no drift, but was not complete. */
export const DRIFT_RESULTS = ["clean", "drifted", "unchecked"] as const;

export type DriftResult = (typeof DRIFT_RESULTS)[number];

/** The statuses from which a run may begin. */
export const FREE: readonly IncarnationStatus[] = ["ready", "drift"];

/** The statuses that an operator must unlock. */
export const LOCKED: readonly IncarnationStatus[] = [
  "error_locked",
  "migration_failed",
  "destroy_failed",
];

export const ANY_STATUS: readonly IncarnationStatus[] = [
  ...FREE,
  ...LOCKED,
  "applying",
  "destroying",
];

export interface Incarnation {
  readonly name: string;
  readonly service: string;
  readonly ref: string;
  readonly state_schema_version: number;
  readonly status: IncarnationStatus;
  readonly last_run: string | null;
  readonly created_at: Date;
  readonly created_scenario: string | null;
  readonly spec: JsonObject;
  readonly state: JsonObject;
  /** The values of the state that came from a `vault:` reference. */
  readonly references: readonly Reference[];
  /** The parts of `state` that come from secrets. */
  readonly secretPaths: readonly Path[];
  /** Whether 0.7.0 or earlier has stored the state, so that a search for texts found these parts. */
  readonly hasFormerState: boolean;
  /** The input of the last run that converged the hosts. */
  readonly appliedInput: JsonObject;
  /** The fields of the state that other runs have changed since. */
  readonly newerState: readonly string[];
  /** The secrets that occur in `spec`, `state` and `appliedInput`. */
  readonly hidden: string[];
}

type Row =
  & Omit<
    Incarnation,
    "references" | "secretPaths" | "hasFormerState" | "appliedInput" | "newerState" | "hidden"
  >
  & {
    readonly newer_state: string[] | null;
    readonly applied_input: JsonObject | null;
  }
  & Record<`sealed_${"spec" | "state" | "input"}`, string | null>;

type Concealed = {
  value: JsonObject;
  hidden: string[];
  references?: readonly Reference[];
  secretPaths?: readonly Path[];
};

/** Returns a copy of the value with secrets masked. */
export function maskedCopy(value: JsonObject, secrets: Secrets): JsonObject {
  const masked = mapTexts(value, (text) => storableText(secrets.mask(text)));
  return toJson(secrets.maskValue(fromJson(masked))) as JsonObject;
}

/** Returns an input as it is shown: masked, and without the fields that were reset. */
export function shownInput(input: JsonObject, secrets: Secrets): JsonObject {
  const given = Object.entries(input).filter(([, value]) => value !== null);
  return maskedCopy(Object.fromEntries(given), secrets);
}

/**
 * Returns the masked and the encrypted column of a value. Without secrets, `sealed` is `null`. The
 * masked one has the `references` in place of their values.
 */
export function conceal(
  seal: Seal,
  owner: `${string} ${"spec" | "state" | "applied input"}`,
  value: JsonObject,
  secrets: Secrets,
  { references = [], secretPaths = [] }: Partial<Traced> = {},
): { shown: JsonObject; sealed: string | null } {
  const masked = mapOf(fromJson(maskedCopy(value, secrets)));
  const shown = toJson(withReferences({ value: masked, references })) as JsonObject;
  if (JSON.stringify(shown) === JSON.stringify(value) && secretPaths.length === 0) {
    return { shown, sealed: null };
  }
  return {
    shown,
    sealed: seal.closeJson(
      owner,
      {
        value,
        hidden: secrets.listIn(fromJson(value)),
        references,
        secretPaths,
      } satisfies Concealed,
    ),
  };
}

/**
 * Reads an incarnation, and locks its row until the transaction ends. Throws if its status is not
 * in `allowed`.
 */
export async function getIncarnation(
  sql: Queries,
  seal: Seal,
  name: string,
  allowed: readonly IncarnationStatus[],
): Promise<Incarnation> {
  const [row] = await sql<Row[]>`
    select * from incarnations where name = ${name} for no key update`;
  if (row === undefined) throw problem("not-found", `There is no incarnation "${name}"`);
  const { status, last_run } = row;
  if (!allowed.includes(status)) {
    const advice = FREE.includes(status)
      ? "is not locked"
      : LOCKED.includes(status)
      ? `is locked: look at run ${last_run}, then unlock it with a reason`
      : `has a run in progress: wait for run ${last_run}, or cancel it`;
    throw problem(
      status === "migration_failed" ? "migration-failed" : "incarnation-locked",
      `Incarnation "${name}" ${advice}`,
    );
  }
  const reveal = (key: string, value: JsonObject, sealed: string | null): Concealed =>
    sealed === null ? { value, hidden: [] } : seal.openJson(`${name} ${key}`, sealed);
  const spec = reveal("spec", row.spec, row.sealed_spec);
  const state = reveal("state", row.state, row.sealed_state);
  const masked = row.applied_input ?? (spec.value.input ?? {}) as JsonObject;
  const input = reveal("applied input", masked, row.sealed_input);
  return {
    ...row,
    spec: spec.value,
    state: state.value,
    references: state.references ?? [],
    secretPaths: state.secretPaths ?? findSecretPaths(mapOf(fromJson(state.value)), state.hidden),
    hasFormerState: state.secretPaths === undefined,
    appliedInput: input.value,
    newerState: row.newer_state ?? Object.keys(state.value),
    hidden: [...spec.hidden, ...state.hidden, ...input.hidden],
  };
}

/** Frees an incarnation for the next run. It has the status `drift` while drift or open work lasts. */
export async function releaseIncarnation(sql: Queries, name: string): Promise<IncarnationStatus> {
  const [row] = await sql`
    with pending as (
      select jsonb_build_object('reason', 'The journal has open entries: run the scenario again',
        'scenario', tasks -> 0 -> 'scenario', 'apply_id', run) as details
      from pending_tasks where incarnation = ${name} limit 1)
    update incarnations
    set status = case when coalesce(drift, (table pending)) is null then 'ready' else 'drift' end,
      status_details = coalesce(nullif(drift, '{}'), (table pending)), updated_at = now()
    where name = ${name} returning status`;
  return row?.status;
}

/**
 * Assigns the incarnation to a run, unless another run has used it since it was read. Its saved
 * checks can then no longer be applied, and are deleted.
 */
export async function takeIncarnation(
  sql: Queries,
  seal: Seal,
  read: Incarnation,
  run: string,
  status: IncarnationStatus,
): Promise<void> {
  const { name, last_run, created_at } = await getIncarnation(sql, seal, read.name, [
    read.status,
    ...FREE,
  ]);
  if (last_run !== read.last_run || created_at.getTime() !== read.created_at.getTime()) {
    throw problem(
      "incarnation-locked",
      `Incarnation "${name}" was changed by another request while this run was being prepared: try again`,
    );
  }
  await sql`
    with outdated as (
      update runs set sealed_order = null, sealed_secrets = null
      where incarnation = ${name} and sealed_order is not null and is_dry and status <> 'applying')
    update incarnations
    set status = ${status}, status_details = null, last_run = ${run}, updated_at = now()
    where name = ${name}`;
}
