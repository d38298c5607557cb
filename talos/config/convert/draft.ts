// SPDX-License-Identifier: AGPL-3.0-or-later

/** Edits a decoded configuration by paths, without changing the values that it was made from. @module */

import { type ConfigModel, documentId, type ModelDocument } from "../config_load.ts";
import { mergeStruct } from "../patch/merge.ts";
import type { Fields } from "../schema/decode.ts";
import { type ConfigType, documentType, MAIN_KIND } from "../schema/schema.ts";
import { pick } from "../validate/checks.ts";

/** The documents of a configuration, by ID. */
export type Draft = Map<string, ModelDocument>;

/** Makes a draft. */
export function draftOf(model: ConfigModel): Draft {
  return new Map(model.map((document) => [documentId(document), document]));
}

/** The value at a path of a document, by default of the main one. */
export function read(draft: Draft, path: string, id = MAIN_KIND): unknown {
  return pick(draft.get(id)?.value, path);
}

/** Removes a value, and the sections that become empty. Returns the value. */
export function take(draft: Draft, path: string, id = MAIN_KIND): unknown {
  return takeAt(draft, path.split("."), id);
}

/** Like {@linkcode take}, for paths whose steps may contain dots. */
export function takeAt(draft: Draft, path: readonly string[], id: string): unknown {
  const document = draft.get(id);
  let taken: unknown;
  const without = (parent: unknown, [step = "", ...rest]: readonly string[]): unknown => {
    if (typeof parent !== "object" || parent === null) return parent;
    const keys: unknown[] = parent instanceof Map ? [...parent.keys()] : Object.keys(parent);
    // Most paths are absent, and need no copy.
    if (!keys.includes(step)) return keys.length === 0 ? undefined : parent;
    const old: unknown = parent instanceof Map ? parent.get(step) : Reflect.get(parent, step);
    if (rest.length === 0) taken = old ?? undefined;
    const child = rest.length === 0 ? undefined : without(old, rest);
    if (child !== undefined && child === old) return parent;
    const entries = new Map(parent instanceof Map ? parent : Object.entries(parent));
    if (child === undefined) entries.delete(step);
    else entries.set(step, child);
    if (entries.size === 0) return undefined;
    return parent instanceof Map ? entries : Object.fromEntries(entries);
  };
  if (document === undefined) return undefined;
  draft.set(id, { ...document, value: (without(document.value, path) ?? {}) as Fields });
  return taken;
}

/** Merges a value into a document as a patch would, and creates the document if necessary. */
export function put(draft: Draft, kind: string, path: string, value: unknown, name = ""): void {
  const type = documentType(kind);
  if (type === undefined) throw new TypeError(`there is no document kind ${kind}`);
  const id = documentId({ kind, name, type });
  const patch = nested({ form: "struct", struct: type, isPointer: false }, path.split("."), value);
  const left = draft.get(id)?.value ?? { apiVersion: "v1alpha1", kind, ...name && { name } };
  draft.set(id, { kind, name, type, value: mergeStruct(type, left, patch as Fields) });
}

function nested(type: ConfigType | undefined, path: readonly string[], value: unknown): unknown {
  const [step, ...rest] = path;
  if (step === undefined) return value;
  return type?.form === "struct"
    ? { [step]: nested(type.struct.fields.get(step)?.type, rest, value) }
    : new Map([[step, nested(undefined, rest, value)]]);
}

/** Removes all documents of a kind. */
export function removeKind(draft: Draft, kind: string): void {
  for (const [id, document] of draft) if (document.kind === kind) draft.delete(id);
}

/** Whether the configuration is that of a control plane. */
export function isControlPlane(draft: Draft): boolean {
  return ["controlplane", "init"].includes(String(read(draft, "machine.type")));
}

/** Whether a value is absent, or a section without any value. */
export function isBlank(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return (value ?? "") === "";
  return value instanceof Map ? value.size === 0 : Object.values(value).every(isBlank);
}
