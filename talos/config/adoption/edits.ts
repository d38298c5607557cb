// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Splits the difference between two configurations into the smallest edits that a strategic merge
 * patch can make. It is the inverse of `../patch/merge.ts`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import type { ConfigModel, ModelDocument } from "../config_load.ts";
import { structFollowsAbsence } from "../patch/merge.ts";
import type { Fields } from "../schema/decode.ts";
import { isEmptyField, orderStruct, orderValue } from "../schema/encode.ts";
import { type ConfigType, MAIN_KIND, type StructType } from "../schema/schema.ts";
import { fieldsWithUnknown } from "../schema/unknown_fields.ts";

/** A change at one path of a document. An empty path stands for the whole document. */
export interface Change {
  readonly path: readonly string[];
  readonly action: "delete" | "set" | "append";
  readonly value: YamlValue;
}

/** A change of a configuration. */
export interface Edit extends Change {
  readonly kind: string;
  readonly name: string;
  /**
   * Identifies the edit together with the edits that must come before it, such as the earlier items
   * of its list. So the edits that several machines share can be applied before all others.
   */
  readonly key: string;
}

/** Changes that must be applied in this order. */
type Sequence = readonly Change[];

type ListType = ConfigType & { readonly form: "list" };

const ANY: ConfigType = { form: "scalar", scalar: "any", isPointer: false };

/** A patch that sets one field of these structs clears the other. */
const KEY_PAIRS: ReadonlySet<string> = new Set(["CertificateAndKey", "Certificate", "Key"]);

/** The place of an edit, such as `machine.network.hostname` or `KubeletConfig.image`. */
export function locationOf({ kind, path }: Pick<Edit, "kind" | "path">): string {
  return (kind === MAIN_KIND ? path : [kind, ...path]).join(".");
}

/** The edits that turn `base` into `target`. Documents keep their order within each kind. */
export function editsBetween(base: ConfigModel, target: ConfigModel): Edit[] {
  const kinds = new Set([...base, ...target].map(({ kind }) => kind));
  const ofKind = (model: ConfigModel, kind: string) => model.filter((each) => each.kind === kind);
  return [...kinds].flatMap((kind) => editsOfKind(ofKind(base, kind), ofKind(target, kind)));
}

function editsOfKind(base: ConfigModel, target: ConfigModel): Edit[] {
  const at = ({ kind, name }: ModelDocument, change: Change) => ({ kind, name, ...change });
  const added = (document: ModelDocument) =>
    at(document, { path: [], action: "set", value: orderStruct(document.type, document.value) });
  const edits: Edit[] = [];
  for (const [index, old] of base.entries()) {
    const wanted = target[index];
    const sequences = wanted?.name === old.name
      ? compareStructs(old.type, old.value, wanted.value, [])
      : undefined;
    if (sequences === undefined || sequences.length > 0 && structFollowsAbsence(old.type)) {
      return withKeys([...base.map((each) => at(each, deletion([]))), ...target.map(added)]);
    }
    edits.push(...sequences.flatMap((changes) => withKeys(changes.map((each) => at(old, each)))));
  }
  return [...edits, ...withKeys(target.slice(base.length).map(added))];
}

function withKeys(sequence: readonly Omit<Edit, "key">[]): Edit[] {
  let key = "";
  return sequence.map((edit) => {
    const { kind, name, path, action, value } = edit;
    const identity = JSON.stringify([key, kind, name, path, action, writeYaml(value)]);
    key = createHash("sha256").update(identity).digest("hex");
    return { ...edit, key };
  });
}

function deletion(path: readonly string[]): Change {
  return { path, action: "delete", value: null };
}

function isSame(type: ConfigType, base: unknown, target: unknown): boolean {
  return writeYaml(orderValue(type, base)) === writeYaml(orderValue(type, target));
}

function compareStructs(
  type: StructType,
  base: Fields,
  target: Fields,
  path: readonly string[],
): Sequence[] {
  return [...fieldsWithUnknown(type, { ...base, ...target })].flatMap((field) => {
    const [old, wanted] = [base, target].map(({ [field.name]: value }) =>
      isEmptyField(field, value) ? undefined : value
    );
    const below = [...path, field.name];
    if (wanted === undefined) return old === undefined ? [] : [[deletion(below)]];
    if (field.isReplaced) return replace(field.type, old, wanted, below, false);
    return compareValues(field.type, old, wanted, below, false);
  });
}

/** Compares a value that the target has. `base` is `undefined` if the base does not have it. */
function compareValues(
  type: ConfigType,
  base: unknown,
  target: unknown,
  path: readonly string[],
  isEntry: boolean,
): Sequence[] {
  const parts = target === null || base === null
    ? undefined
    : compareParts(type, base, target, path);
  // A new and empty mapping or list has no parts, but its presence can have a meaning.
  if (parts !== undefined && (parts.length > 0 || base !== undefined)) return parts;
  // A merge combines URLs, and ignores a zero value in a mapping.
  const isMerged = type.form === "scalar" && type.scalar === "url" ||
    isEntry && (!target || typeof target !== "string" || typeof base !== "string");
  return replace(type, base, target, path, isMerged);
}

function replace(
  type: ConfigType,
  base: unknown,
  target: unknown,
  path: readonly string[],
  deletesFirst: boolean,
): Sequence[] {
  if (base !== undefined && isSame(type, base, target)) return [];
  const set = { path, action: "set", value: orderValue(type, target) } as const;
  return [deletesFirst && base !== undefined ? [deletion(path), set] : [set]];
}

/** Compares fields, entries or items. Returns `undefined` for a value that is set as a whole. */
function compareParts(
  type: ConfigType,
  base: unknown,
  target: unknown,
  path: readonly string[],
): Sequence[] | undefined {
  if (type.form === "struct") {
    if (KEY_PAIRS.has(type.struct.name)) return undefined;
    return compareStructs(type.struct, (base ?? {}) as Fields, target as Fields, path);
  }
  if (type.form === "scalar" && type.scalar !== "any") return undefined;
  if (target instanceof Map && (base === undefined || base instanceof Map)) {
    return compareMaps(type.form === "map" ? type.value : ANY, base ?? new Map(), target, path);
  }
  if (Array.isArray(target) && (base === undefined || Array.isArray(base))) {
    const list = type.form === "list"
      ? type
      : { form: "list", item: ANY, merge: undefined } as const;
    return compareLists(list, base ?? [], target, path);
  }
}

function compareMaps(
  type: ConfigType,
  base: ReadonlyMap<string, unknown>,
  target: ReadonlyMap<string, unknown>,
  path: readonly string[],
): Sequence[] {
  return [
    ...[...base.keys()].filter((key) => !target.has(key)).map((key) => [deletion([...path, key])]),
    ...[...target].flatMap(([key, value]) =>
      compareValues(type, base.get(key), value, [...path, key], true)
    ),
  ];
}

/** A patch can only append to a list, so any other change deletes the list and writes it again. */
function compareLists(
  type: ListType,
  base: readonly unknown[],
  target: readonly unknown[],
  path: readonly string[],
): Sequence[] {
  const append = (value: YamlValue): Change => ({ path, action: "append", value });
  const whole = (item: unknown) => append(orderValue(type.item, item));
  const changes: Change[] = [];
  for (const [index, old] of base.entries()) {
    if (index < target.length && isSame(type.item, old, target[index])) continue;
    const addition = additionTo(type, old, target[index]);
    if (addition === undefined) {
      return target.length === 0
        ? replace(type, base, target, path, true)
        : [[deletion(path), ...target.map(whole)]];
    }
    changes.push(append(addition));
  }
  const all = [...changes, ...target.slice(base.length).map(whole)];
  return all.length === 0 ? [] : [all];
}

/** In a list whose items merge by key: the partial item that extends `base` to `target`. */
function additionTo({ item, merge }: ListType, base: unknown, target: unknown) {
  const [key, otherKey] = merge?.keys ?? [];
  if (item.form !== "struct" || key === undefined || otherKey || merge?.isReplacing) return;
  const [old, wanted] = [base as Fields | null, target as Fields | null | undefined];
  const id = old?.[key];
  if (!old || typeof id !== "string" || wanted?.[key] !== id) return;
  const changes = compareStructs(item.struct, old, wanted, []).flat();
  if (changes.some(({ action }) => action === "delete")) return;
  return treeOf(changes, new Map([[key, id]]));
}

/** Writes changes into a mapping, in the syntax of a strategic merge patch. */
export function treeOf(changes: readonly Change[], root: Map<string, YamlValue>): YamlValue {
  for (const { path, action, value } of changes) {
    const steps = action === "delete" ? [...path, "$patch"] : [...path];
    const last = steps.pop();
    if (last === undefined) return value;
    const parent = steps.reduce((outer, step) => {
      if (!outer.has(step)) outer.set(step, new Map());
      return outer.get(step) as Map<string, YamlValue>;
    }, root);
    if (action !== "append") parent.set(last, action === "delete" ? "delete" : value);
    else if (parent.has(last)) (parent.get(last) as YamlValue[]).push(value);
    else parent.set(last, [value]);
  }
  return root;
}
