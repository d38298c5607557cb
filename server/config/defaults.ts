// SPDX-License-Identifier: AGPL-3.0-or-later

/** The key `defaults`: the recommended values of a release, for the keys that a file omits. @module */

import { key, parserOf } from "../../lib/lang/config/schema.ts";
import {
  DEFAULTS_RELEASES,
  type DefaultsRelease,
  LATEST_DEFAULTS,
  RECOMMENDED_SETTINGS,
  type RecommendedSetting,
} from "../../resources/system/recommended_settings.ts";

const CHOICES = [...DEFAULTS_RELEASES, "auto"] as const;

/** YAML reads an unquoted 0.5 as a number. The patch releases of a version share its defaults. */
function findChoice(value: unknown): typeof CHOICES[number] | undefined {
  if (typeof value !== "string" && typeof value !== "number") return undefined;
  const text = String(value).trim().toLowerCase().replace(/^v?(\d+\.\d+)(?:\.\d+)?$/, "$1");
  return CHOICES.find((choice) => choice === text);
}

/** The declaration of the key. */
export const DEFAULTS = key({
  syntax: CHOICES.join(", "),
  fallback: "none",
  doc: "Release whose recommended values apply to the keys that this file does not set. `auto` " +
    "selects the newest for a new state, and otherwise those that the server last ran with.",
  parse: parserOf({ type: ["string", "number"], examples: CHOICES }, (value) => {
    const choice = findChoice(value);
    const choices = CHOICES.map((each) => `"${each}"`).join(", ");
    return choice ? { ok: choice } : { rule: `must be one of ${choices} in this release` };
  }),
});

/** The facts about defaults that only the server's state has. */
export interface StoredDefaults {
  /** The meaning of `auto`. */
  readonly release: DefaultsRelease;
  /** The keys that stay off unless the file sets them. */
  readonly withheld: readonly string[];
}

/** The defaults of one server. */
export interface SelectedDefaults {
  readonly release: DefaultsRelease;
  /** The recommended settings that the file sets itself, to any value. */
  readonly explicit: readonly RecommendedSetting[];
  /** Those that `release` turns on. */
  readonly applied: readonly RecommendedSetting[];
  /** Those of `release` that stay off, because they would change a running machine. */
  readonly withheld: readonly RecommendedSetting[];
  /** Those that only a later release turns on. */
  readonly newer: readonly RecommendedSetting[];
}

/** The value at a dotted path; `undefined` also for a key without a value. */
export function valueAt(document: unknown, path: string): unknown {
  return path.split(".").reduce((at, name) => Reflect.get(Object(at), name) ?? undefined, document);
}

/** Groups the recommended settings for a document that is not validated yet. */
export function selectDefaults(source: unknown, stored?: StoredDefaults): SelectedDefaults {
  const choice = findChoice(valueAt(source, "defaults")) ?? "none";
  const release = choice === "auto" ? stored?.release ?? LATEST_DEFAULTS : choice;
  const { explicit = [], applied = [], withheld = [], newer = [] } = Object.groupBy(
    RECOMMENDED_SETTINGS.filter(({ appliesTo }) =>
      appliesTo?.((key) => valueAt(source, key)) ?? true
    ),
    ({ key, since }) => {
      if (valueAt(source, key) !== undefined) return "explicit";
      if (DEFAULTS_RELEASES.indexOf(since) > DEFAULTS_RELEASES.indexOf(release)) return "newer";
      return stored?.withheld.includes(key) ? "withheld" : "applied";
    },
  );
  return { release, explicit, applied, withheld, newer };
}

/** A copy of a document with the settings. A section that is no mapping is left for validation. */
export function withSettings(source: unknown, settings: readonly RecommendedSetting[]): unknown {
  const put = (at: unknown, [name, ...rest]: readonly string[], value: unknown): unknown => {
    if (name === undefined) return value;
    const section = at ?? {};
    if (typeof section !== "object" || Array.isArray(section)) return at;
    return { ...section, [name]: put(valueAt(section, name), rest, value) };
  };
  return settings.reduce((at, { key, value }) => put(at, key.split("."), value), source);
}

/** The keys of the recommended settings that are off, although the file does not turn them off. */
export function listMissingKeys({ newer, withheld }: SelectedDefaults): string[] {
  return [...newer, ...withheld].map(({ key }) => key);
}
