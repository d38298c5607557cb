// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits a configuration into the settings of the effect table, and compares two. @module */

import { codeOf } from "../../../base/errors.ts";
import { talosMinor } from "../../../lang/version.ts";
import { type ConfigDocument, parseDocuments } from "../documents.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { type Effect, EFFECT_OF_PATH, UNKNOWN_EFFECT } from "./table.ts";

/** A field that has a value. */
export interface Setting {
  readonly effect: Effect;
  /** Equal for values that mean the same, such as `1`, `"1"` and `["1"]`. */
  readonly value: string;
  /** The ID of the setting that names its document, if the document has a name. */
  readonly documentName: string | undefined;
}

/** The settings of a configuration by ID, such as `RegistryMirrorConfig/docker.io.endpoints`. */
export type Settings = ReadonlyMap<string, Setting>;

/** A setting that differs between two configurations. An absent value is empty. */
export interface SettingChange {
  readonly id: string;
  readonly effect: Effect;
  readonly before: string;
  readonly after: string;
  /** Its document exists in both configurations. */
  readonly isDocumentKept: boolean;
}

/** The sections whose items have a name: list items in a field, and map items as their key. */
const NAMED_ITEMS = ["machine.kernel.modules", "machine.registries.config"];

/** The sections of the v1alpha1 document that contain fields of the table. */
const SECTIONS: ReadonlySet<string> = new Set(
  EFFECT_OF_PATH.keys().flatMap((path) =>
    path.matchAll(/\./g).map(({ index }) => path.slice(0, index))
  ),
);

/** Reads the settings of a configuration. An invalid one has none. */
export function readSettings(config: string): Settings {
  try {
    return settingsOfDocuments(parseDocuments(config));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return new Map();
  }
}

function settingsOfDocuments(documents: readonly ConfigDocument[]): Settings {
  const settings = new Map<string, Setting>();
  const visit = (parent: unknown, path: string, id: string, documentName?: string): void => {
    for (const [field, value] of entriesOf(parent)) {
      const [ownPath, ownId] = [path + field, id + field];
      const effect = EFFECT_OF_PATH.get(ownId) ?? EFFECT_OF_PATH.get(ownPath) ??
        (SECTIONS.has(ownPath) ? undefined : UNKNOWN_EFFECT);
      if (effect?.keys !== undefined) {
        const [pattern, other] = effect.keys;
        for (const [key, item] of entriesOf(value)) {
          const own = { effect: pattern.test(key) ? other : effect, value: canonical(item) };
          settings.set(`${ownId}/${key}`, { ...own, documentName });
        }
      } else if (effect !== undefined) {
        if (isEmpty(value) || value === false && effect.isOffByDefault) continue;
        settings.set(ownId, { effect, value: canonical(value), documentName });
      } else if (NAMED_ITEMS.includes(ownPath)) {
        for (const [key, item] of entriesOf(value)) {
          visit(item, `${ownPath}.`, `${ownId}/${Object(item).name ?? key}.`);
        }
      } else visit(value, `${ownPath}.`, `${ownId}.`);
    }
  };
  for (const { kind, name, value: { apiVersion: _version, kind: _kind, ...value } } of documents) {
    if (kind === MAIN_KIND) visit(value, "", "");
    // A document without fields can still turn a feature on.
    else if (isEmpty(value)) {
      settings.set(kind, { effect: UNKNOWN_EFFECT, value: "{}", documentName: undefined });
    } else if (name === undefined) visit(value, `${kind}.`, `${kind}.`);
    else visit(value, `${kind}.`, `${kind}/${name}.`, `${kind}/${name}.name`);
  }
  return settings;
}

/** The settings that differ. */
export function changesBetween(before: Settings, after: Settings): SettingChange[] {
  return [...new Map([...before, ...after])].flatMap(([id, { effect, documentName }]) => {
    const [one = "", other = ""] = [before.get(id)?.value, after.get(id)?.value];
    const isDocumentKept = documentName === undefined ||
      before.has(documentName) && after.has(documentName);
    return one === other ? [] : { id, effect, before: one, after: other, isDocumentKept };
  });
}

/** The settings that differ between two configurations. */
export function changedSettings(before: string, after: string): SettingChange[] {
  return changesBetween(readSettings(before), readSettings(after));
}

/** Whether a change could disconnect the machine. */
export function changesNetwork(before: string, after: string): boolean {
  return changedSettings(before, after).some(({ effect }) => effect.isTried);
}

/** Whether this version of Talos leaves every reboot to the caller. */
export function needsExplicitReboot(talosVersion: string): boolean {
  return talosMinor(talosVersion) >= 14;
}

/** Whether the server must reboot every machine for these changes, because Talos does not. */
export function needsRebootByServer(
  changes: readonly SettingChange[],
  talosVersion: string,
): boolean {
  return changes.some(({ effect: { reboot } }) =>
    reboot === "always" || reboot === "since14" && needsExplicitReboot(talosVersion)
  );
}

/** Whether only a reboot can test a change for which the machines need not reboot. */
export function needsCanaryReboot(
  { effect: { canaryReboot }, before, isDocumentKept }: SettingChange,
  talosVersion: string,
): boolean {
  return canaryReboot === "always" || canaryReboot === "ifReplaced" && before !== "" ||
    canaryReboot === "ifKept" && isDocumentKept ||
    canaryReboot === "before14" && !needsExplicitReboot(talosVersion);
}

function entriesOf(value: unknown): [string, unknown][] {
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

function isEmpty(value: unknown): boolean {
  return typeof value === "object" ? entriesOf(value).length === 0 : (value ?? "") === "";
}

function canonical(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(String(value ?? ""));
  if (Array.isArray(value)) {
    return value.length === 1 ? canonical(value[0]) : `[${value.map(canonical)}]`;
  }
  const fields = entriesOf(value).map(([key, item]) => `${JSON.stringify(key)}:${canonical(item)}`);
  return `{${fields.sort()}}`;
}
