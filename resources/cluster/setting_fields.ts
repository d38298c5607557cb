// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and shows the settings of a cluster in the same way in the CLI and the web interface. @module */

import type { Setting, SettingGroup } from "./setting_declaration.ts";
import { SETTINGS } from "./settings.ts";

/** A setting whose option and form field store their value as it is. */
export type PlainSetting = Setting & { readonly flag: string };

/** The settings of some groups, in the order of their declaration. */
export function settingsIn(...groups: readonly SettingGroup[]): Setting[] {
  return Object.values<Setting>(SETTINGS).filter(({ group }) => groups.includes(group));
}

export function isPlainSetting(setting: Setting): setting is PlainSetting {
  return setting.flag !== undefined && setting.flagHelp === undefined;
}

/** Whether a typed text resets its setting. */
export function isDefault(typed: string | undefined): boolean {
  return typed?.trim().toLowerCase() === "default";
}

/** The annotation's value for a typed text; `undefined` removes the annotation. */
export function readTypedValue(
  { syntax, choices, isOptional, read }: Setting,
  typed: string,
): string | undefined {
  const text = typed.trim();
  const lower = text.toLowerCase();
  if (isDefault(text) || isOptional && /^(?:none|off)$/.test(lower)) return undefined;
  if (choices?.includes("true") && /^(?:on|off)$/.test(lower)) return String(lower === "on");
  // Letter case is kept wherever it can have a meaning.
  if (!syntax?.[1](lower)) return text;
  return !syntax[1](text) || read !== undefined && read(lower) === read(text) ? lower : text;
}

/** The description without Markdown. */
export function helpOf({ description }: Setting): string {
  return description.replaceAll("`", '"');
}

/** The value of each setting by its label; empty if it has none. */
export function valuesByLabel(
  settings: readonly Setting[],
  annotations: Readonly<Record<string, string>>,
): Record<string, string> {
  return Object.fromEntries(
    settings.map(({ label, key, fallback }) => [label, annotations[key] ?? fallback ?? ""]),
  );
}
