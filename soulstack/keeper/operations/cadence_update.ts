// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates and stores the changes of a cadence (a schedule), and decides who owns it then. @module */

import { isDeepStrictEqual } from "node:util";
import { REDACTED } from "../../../lib/base/redact.ts";
import type { Value, ValueMap } from "../../../lib/lang/template/values.ts";
import { fillIn } from "../../destiny/input/merge.ts";
import { fieldOf, mapOf, textsOf, toJson } from "../../destiny/value.ts";
import { findScope } from "../access/permission.ts";
import { subjectOf } from "../errands/output_mask.ts";
import { problem } from "../problem.ts";
import { valuesOf } from "../runs/input.ts";
import { editVersion, versionOf } from "../runs/versions.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import { maskedCopy } from "../store/incarnations.ts";
import { type Action, checkAction, pinAction } from "../voyages/actions.ts";
import type { Cadence } from "../voyages/cadences.ts";
import { type Recipe, RIGHTS } from "../voyages/recipe.ts";
import {
  coversTargets,
  listRemovedTargets,
  resolveTargets,
  withoutTargets,
} from "../voyages/targets.ts";
import { checkTiming, nextDue, type Timing } from "../voyages/timing.ts";
import {
  describeCadence,
  getCadence,
  isScoped,
  openInput,
  visibleInputOf,
} from "./cadence_view.ts";
import { type Call, inserted } from "./operation.ts";
import { toRecipe } from "./recipe.ts";

type Input = Action["input"];

/** What an operator asks to change. */
interface Changes {
  /** The settings and the fields of the recipe. `null` removes one. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** Replaces the whole input. */
  readonly input: Input | undefined;
  /** Replaces single fields of the input. */
  readonly inputChanges: Input | undefined;
  readonly version: string | undefined;
}

/** All that can be edited, as one value. The timing changes only as a whole, so it is a list. */
interface Editable extends Recipe, Pick<Cadence, "name" | "enabled" | "overlap_policy"> {
  readonly timing: [Timing];
  readonly input: Input;
}

/**
 * Checks that the caller may start the recipe now, and that it is valid. Returns the input as it
 * may be shown, which needs one definition of its secrets for all targets.
 */
export async function checkRecipe(
  { sql, fleet, actor, caller }: Call,
  recipe: Recipe,
  input: Input,
  removed: readonly string[] = [],
): Promise<Cadence["input"]> {
  const targets = await resolveTargets(sql, caller.aid, withoutTargets(recipe, removed));
  const secrets = await checkAction(fleet, actor, await pinAction(fleet, recipe, input), targets);
  if (Object.keys(input).length === 0) return {};
  const { service, incarnations } = recipe.target;
  const hasOneSource = recipe.kind === "push" || service || incarnations?.length === 1;
  return secrets && hasOneSource ? maskedCopy(input, secrets) : null;
}

export function mergeTiming(
  before: Partial<Timing>,
  given: Partial<Record<keyof Timing, unknown>>,
): Timing {
  const { schedule_kind = before.schedule_kind } = given;
  const kept = schedule_kind === before.schedule_kind ? before : {};
  const timing = {
    schedule_kind,
    interval_seconds: given.interval_seconds ?? kept.interval_seconds ?? null,
    cron_expr: given.cron_expr ?? kept.cron_expr ?? null,
    time_zone: given.time_zone ?? before.time_zone ?? "UTC",
  } as Timing;
  checkTiming(timing);
  return timing;
}

/** Stores a change, unless another request has changed the cadence since it was read. */
export async function update(
  call: Call,
  before: Cadence,
  columns: Record<string, unknown>,
  audited: object,
) {
  const { cadence_id, name } = before;
  await call.sql.begin(async (sql) => {
    const { count } = await sql`
      update cadences set ${sql(columns)}, revision = revision + 1, updated_at = now()
      where cadence_id = ${cadence_id} and run_as = ${before.run_as}
        and recipe = ${json(sql, before.recipe)} and sealed_input = ${before.sealed_input}`;
    if (count === 0) {
      throw problem("conflict", `Schedule "${name}" was changed by another request: try again`);
    }
    await writeAudit(
      sql,
      call.actor,
      "cadence.updated",
      { cadence_id, name, ...audited },
      cadence_id,
    );
  }).catch((error) => {
    if (error.constraint_name !== "cadences_name_key") throw error;
    inserted([], "cadence", String(columns.name));
  });
  return await describeCadence(call, await getCadence(call, cadence_id));
}

/** A cadence that is enabled again does not make up for the due times of its pause. */
export function switchTo(enabled: boolean, before: Cadence) {
  const isOverdue = enabled && !before.enabled && before.next_run_at <= before.now;
  return {
    enabled,
    // An upgrade leaves the reason of its pause here.
    ...!before.enabled && { last_error: null, last_skipped: false },
    ...isOverdue && { next_run_at: nextDue(before, before.next_run_at, before.now) },
  };
}

function editableOf(call: Call, cadence: Cadence): Editable {
  const { name, enabled, overlap_policy, recipe } = cadence;
  const { schedule_kind, interval_seconds, cron_expr, time_zone } = cadence;
  return {
    ...recipe,
    name,
    enabled,
    overlap_policy,
    timing: [{ schedule_kind, interval_seconds, cron_expr, time_zone }],
    input: openInput(call, cadence),
  };
}

function asValues(value: object): ValueMap {
  return valuesOf(JSON.parse(JSON.stringify(value)));
}

function asEditable(value: Value): Editable {
  return toJson(value) as object as Editable;
}

/** Returns the version that a later change can refer to. */
export function versionOfCadence(call: Call, cadence: Cadence): string {
  return versionOf(call.fleet.seal, cadence.cadence_id, asValues(editableOf(call, cadence)));
}

/** Replaces fields of an input. `null` removes a field, and a mask in it keeps that secret. */
function withChanges(input: Input, changes: Input = {}): Input {
  const before = valuesOf(input);
  const changed = Object.entries(valuesOf(changes)).map(([name, value]) =>
    [name, fillIn(undefined, fieldOf(before, name), value, () => false)] as const
  );
  const entries = Object.entries({ ...before, ...Object.fromEntries(changed) });
  return toJson(Object.fromEntries(entries.filter(([name]) => changes[name] !== null))) as Input;
}

function hasMask(value: unknown): boolean {
  return JSON.stringify(value).includes(REDACTED);
}

/** Whether the API shows the input or the command of a cadence with a mask in place of a secret. */
function isShownMasked({ input, recipe: { module } }: Cadence, params: Input): boolean {
  if (module === undefined) return hasMask(input);
  return !hasMask(params) && hasMask(subjectOf({ module, params, timeoutSeconds: 0 }));
}

function applyChanges(call: Call, before: Cadence, current: Editable, changes: Changes): Editable {
  const { fields, input, inputChanges, version } = changes;
  const { schedule_kind, interval_seconds, cron_expr, time_zone, ...others } = fields;
  const edited = editVersion(
    call.fleet.seal,
    before.cadence_id,
    { version, current: asValues(current) },
    (value) => {
      const opened = asEditable(value);
      const timing = { schedule_kind, interval_seconds, cron_expr, time_zone };
      return asValues({
        ...opened,
        ...Object.fromEntries(Object.entries(others).filter(([, each]) => each !== undefined)),
        timing: [mergeTiming(opened.timing[0], timing)],
        input: withChanges(input ?? opened.input, inputChanges),
      });
    },
  );
  const isMasked = isShownMasked(before, current.input);
  // A mask inside a text, such as a command, keeps no secret.
  const isNewMask = (text: string) =>
    text === REDACTED ||
    isMasked && text.includes(REDACTED) && !textsOf(valuesOf(current.input)).includes(text);
  const isLost = input
    ? hasMask(input) && isMasked
    : inputChanges && textsOf(mapOf(edited["input"])).some(isNewMask);
  if (!isLost) return asEditable(edited);
  throw problem(
    "validation-failed",
    `The input replaces that of the schedule: give each secret again in place of "${REDACTED}"`,
  );
}

/**
 * Whether the cadence keeps the permissions of another operator. Throws if the change would use
 * that operator's secrets, or their permissions beyond the caller's, or would drop targets.
 */
async function keepsOwner(
  call: Call,
  before: Cadence,
  after: Editable,
  { input, inputChanges }: Changes,
  changed: ReadonlySet<string>,
): Promise<boolean> {
  const { sql, caller } = call;
  if (before.run_as === caller.aid) return false;
  const isOnly = (...names: string[]) => changed.isSubsetOf(new Set(names)) && input === undefined;
  const isRedefined = !isOnly("name", "enabled", "overlap_policy", "timing");
  // Otherwise an operator could send another operator's secret input to a host of their choice.
  const known = input ?? await visibleInputOf(call, before) ?? {};
  const hasSecrets = !isDeepStrictEqual(after.input, withChanges(known, inputChanges));
  if (hasSecrets && isRedefined) {
    throw problem(
      "forbidden",
      `The input of schedule "${before.name}" belongs to "${before.run_as}": give the input again, with each secret, to take the schedule over`,
    );
  }
  const { start } = RIGHTS[before.recipe.kind];
  if (findScope(caller.permissions, start) === "everywhere") {
    // Taking over would add the targets outside the owner's scope.
    return hasSecrets || !isRedefined && await isScoped(call, before);
  }
  const isHarmless = isOnly("name", "enabled") || changed.has("target");
  if (isHarmless || await coversTargets(sql, caller, "start", before)) return !isRedefined;
  throw problem(
    "forbidden",
    `Your permission "${start}" does not cover all targets of schedule "${before.name}": change only its name, or choose other targets`,
  );
}

/** Changes a cadence, and returns its description. */
export async function changeCadence(
  call: Call,
  before: Cadence,
  changes: Changes,
): Promise<object> {
  const current = editableOf(call, before);
  const after = applyChanges(call, before, current, changes);
  const { name, enabled, overlap_policy, timing: [timing], input } = after;
  const recipe = toRecipe(after);
  const differences = Object.entries(after).filter(([key, value]) =>
    !isDeepStrictEqual(value ?? null, current[key as keyof Editable] ?? null)
  );
  const changed = new Set(differences.map(([key]) => key));
  const isKept = await keepsOwner(call, before, after, changes, changed);
  const removed = await listRemovedTargets(call.sql, before.recipe);
  const shown = await checkRecipe(call, recipe, input, removed);
  const audited = [
    ...differences,
    ...Object.entries(timing).filter(([key, value]) => value !== before[key as keyof Timing]),
  ].filter(([key]) => key !== "input" && key !== "timing");
  return await update(call, before, {
    cadence_id: before.cadence_id,
    ...changed.has("name") && { name },
    ...changed.has("overlap_policy") && { overlap_policy },
    ...changes.fields["enabled"] !== undefined && switchTo(enabled, before),
    ...changed.has("timing") && { ...timing, next_run_at: nextDue(timing, before.now, before.now) },
    ...!isKept && {
      recipe: json(call.sql, recipe),
      input: shown && json(call.sql, shown),
      sealed_input: call.fleet.seal.closeJson(`${before.cadence_id} input`, input),
      run_as: call.caller.aid,
      last_error: null,
      last_skipped: false,
    },
  }, { changes: Object.fromEntries(audited), input_changed: changed.has("input") });
}
