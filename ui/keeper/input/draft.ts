// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts between the values of an input contract and the text in a form. Only the Keeper
 * validates: text that is not a value of its field's type is sent as it is, and refused there.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import type { Contract, Field, Json, JsonObject } from "../api/replies.ts";

/** The content of one field. `undefined` means that no value is given. */
export type Draft = undefined | string | readonly Draft[] | ObjectDraft;

export interface ObjectDraft {
  readonly properties: Readonly<Record<string, Draft>>;
  /** The keys that the contract does not declare. */
  readonly entries: readonly (readonly [key: string, value: Draft])[];
}

/** The field of the values under `additional_properties: true`, which are JSON or else text. */
const ANY: Field = { type: "any" };

/** Returns the field of an object's undeclared keys, if it may have any. */
export function entryFieldOf({ additional_properties: allowed }: Field): Field | undefined {
  return allowed === true ? ANY : allowed || undefined;
}

/** Whether the field is edited in one control. The others are lists and groups of fields. */
export function isSingle({ type, enum: choices }: Field): boolean {
  return choices !== undefined || type !== "array" && type !== "object";
}

/** Reads an own property: a field may have a name such as "constructor". */
export function propertyOf<T>(object: Readonly<Record<string, T>>, key: string): T | undefined {
  return Object.hasOwn(object, key) ? object[key] : undefined;
}

function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function parseText({ type }: Field, text: string): Json {
  if (type === "string") return text;
  const isNumeric = type === "integer" || type === "number";
  if (isNumeric && /^\s*[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?\s*$/i.test(text)) {
    return Number.isFinite(Number(text)) ? Number(text) : text;
  }
  try {
    return isNumeric ? text : JSON.parse(text);
  } catch {
    return text;
  }
}

/** Returns the text of a single control that stands for a value. */
export function textOf(field: Field, value: Json): string {
  return typeof value === "string" && parseText(field, value) === value
    ? value
    : JSON.stringify(value);
}

/** Whether the Keeper has masked a secret in the value, so that it must not be sent back. */
export function isMasked(value: Json): boolean {
  return JSON.stringify(value).includes(REDACTED);
}

/** Returns the draft of a field that has been added, but not filled in. */
export function blankOf(field: Field): Draft {
  if (isSingle(field)) return "";
  return field.type === "array" ? [] : toObjectDraft(field, {});
}

/** Returns the draft of a value, or else of the default. A mask asks the Keeper to keep a secret. */
export function toDraft(field: Field, given: Json | undefined): Draft {
  const value = given ?? field.default;
  if (value === undefined) return field.required ? blankOf(field) : undefined;
  if (isSingle(field)) return isMasked(value) ? REDACTED : textOf(field, value);
  if (field.type === "object") return toObjectDraft(field, isObject(value) ? value : {});
  const items = field.items ?? ANY;
  return Array.isArray(value) ? value.map((item) => toDraft(items, item) ?? blankOf(items)) : [];
}

function toObjectDraft(field: Field, value: JsonObject, state: JsonObject = {}): ObjectDraft {
  const [{ properties = {} }, other] = [field, entryFieldOf(field)];
  return {
    properties: Object.fromEntries(
      Object.entries(properties).map((
        [name, each],
      ) => [name, toDraft(each, propertyOf(value, name) ?? prefillOf(each, state))]),
    ),
    entries: Object.entries(value).flatMap(([key, item]) =>
      other && !Object.hasOwn(properties, key) ? [[key, toDraft(other, item)] as const] : []
    ),
  };
}

function prefillOf(
  { prefill_from_state: path, secret }: Field,
  state: JsonObject,
): Json | undefined {
  const found = path?.split(".").slice(1).reduce<Json | undefined>(
    (value, key) => isObject(value) ? propertyOf(value, key) : undefined,
    state,
  );
  return found === undefined || secret || isMasked(found) ? undefined : found;
}

function toValue(field: Field, draft: Draft, isChange: boolean): Json | undefined {
  if (draft === undefined) return undefined;
  if (typeof draft === "string") {
    if (field.type === "string") return draft === "" && !field.allow_empty ? undefined : draft;
    return draft.trim() === "" ? undefined : parseText(field, draft);
  }
  // An empty item is sent too, so that the positions in the Keeper's errors match the form.
  if (!("properties" in draft)) {
    return draft.map((item) => toValue(field.items ?? ANY, item, isChange) ?? "");
  }
  return toObject(field, draft, isChange);
}

function toObject(
  field: Field,
  { properties, entries }: ObjectDraft,
  isChange = false,
): JsonObject {
  const other = entryFieldOf(field) ?? ANY;
  return Object.fromEntries([
    ...entries.filter(([key, item]) => key.trim() !== "" || item).map((
      [key, item],
    ) => [key.trim(), toValue(other, item, isChange) ?? ""]),
    ...Object.entries(field.properties ?? {}).flatMap(([name, each]) => {
      const draft = propertyOf(properties, name);
      // The Keeper applies the default itself: it may be a Vault reference that only authors may use.
      const isDefault = each.default !== undefined &&
        JSON.stringify(draft) === JSON.stringify(toDraft(each, undefined));
      const value = isDefault ? undefined : toValue(each, draft, isChange);
      if (value !== undefined) return [[name, value]];
      // The Keeper keeps a secret that is left out, also in an item of a list.
      return isChange && each.secret ? [[name, null]] : [];
    }),
  ]);
}

/** Fills a form with given values, else with the state that fields name, else with defaults. */
export function draftOf(
  contract: Contract,
  given: JsonObject = {},
  state?: JsonObject,
): ObjectDraft {
  return toObjectDraft({ type: "object", properties: contract }, given, state);
}

/** Returns the input of a run, without the fields that are empty or have their default. */
export function inputOf(contract: Contract, draft: ObjectDraft): JsonObject {
  return toObject({ type: "object", properties: contract }, draft);
}

/** Returns what the form changes in the input that the Keeper has, as a JSON merge patch. */
export function changesOf(contract: Contract, draft: ObjectDraft, current: JsonObject): JsonObject {
  const field = { type: "object", properties: contract };
  const shown = toObject(field, draftOf(contract, current), true);
  return patchOf(field, current, shown, toObject(field, draft, true));
}

function patchOf(
  field: Field,
  current: JsonObject,
  shown: JsonObject,
  next: JsonObject,
): JsonObject {
  return Object.fromEntries(
    Object.entries(editsOf(shown, next)).map(([key, after]) => {
      const each = propertyOf(field.properties ?? {}, key) ?? entryFieldOf(field) ?? ANY;
      const [stored, before] = [propertyOf(current, key) ?? each.default, propertyOf(shown, key)];
      if (!isObject(stored) || !isObject(after)) return [key, after];
      return [key, patchOf(each, stored, isObject(before) ? before : stored, after)];
    }),
  );
}

/**
 * Returns the fields that a form has edited, with `null` for those that it has emptied. A form sends
 * only these, with the version that it opened, so that the Keeper keeps the changes of others.
 */
export function editsOf(opened: JsonObject, edited: JsonObject): JsonObject {
  return Object.fromEntries(
    Object.keys({ ...opened, ...edited }).flatMap((key) => {
      const [before = null, after = null] = [opened, edited].map((of) => propertyOf(of, key));
      return JSON.stringify(before) === JSON.stringify(after) ? [] : [[key, after]];
    }),
  );
}
