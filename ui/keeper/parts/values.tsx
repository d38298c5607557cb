// SPDX-License-Identifier: AGPL-3.0-or-later

/** Displays times, covens, traits and JSON values, and parses lists that people type. @module */

import { Facts } from "../../core/parts/page.tsx";
import { Code, Labels, Text, Time } from "../../core/parts/text.tsx";
import type { Json, JsonObject } from "../api/replies.ts";

/** Larger values are shown as JSON. */
const MAX_ROWS = 60;

/** Splits a text at commas, semicolons and white space. Returns `undefined` if it has no item. */
export function parseList(text: string): string[] | undefined {
  const items = text.split(/[\s,;]+/).filter(Boolean);
  return items.length > 0 ? items : undefined;
}

/** A string as it is, and any other value as JSON. */
export function formatValue(value: Json): string {
  return typeof value === "string" && value !== "" ? value : JSON.stringify(value);
}

export function When({ time }: { time: string | null | undefined }) {
  return time ? <Time ms={Date.parse(time)} /> : <span className="muted">Never</span>;
}

/** Covens and traits as chips. */
export function Chips({ covens, traits = {} }: { covens: readonly string[]; traits?: JsonObject }) {
  const texts = [
    ...covens,
    ...Object.entries(traits).map(([key, value]) => `${key}=${formatValue(value)}`),
  ];
  return <Labels labels={Object.fromEntries(texts.map((text) => [text, ""]))} />;
}

function flatten(value: Json, path: string): [string, Json][] {
  if (typeof value !== "object" || value === null) return [[path, value]];
  const entries = Object.entries(value);
  if (entries.length === 0) return [[path, value]];
  if (!Array.isArray(value)) entries.sort(([a], [b]) => a < b ? -1 : 1);
  return entries.flatMap(([key, item]) =>
    flatten(item, Array.isArray(value) ? `${path}[${key}]` : path ? `${path}.${key}` : key)
  );
}

/** Whether a value names a secret in Vault, which runs read again. */
export function isReference(value: Json): boolean {
  return typeof value === "string" && value.startsWith("vault:");
}

function Leaf({ value }: { value: Json }) {
  if (!isReference(value)) return <Text lines value={formatValue(value)} />;
  return (
    <span>
      <Text mono value={formatValue(value)} /> <span className="muted">(Vault reference)</span>
    </span>
  );
}

/** The leaves of an object by their paths. */
export function Values({ value, label, none }: { value: JsonObject; label: string; none: string }) {
  if (Object.keys(value).length === 0) return <p className="muted">{none}</p>;
  const [rows, json] = [flatten(value, ""), JSON.stringify(value, null, 2)];
  if (rows.length > MAX_ROWS || json.length > 100 * MAX_ROWS) {
    return <Code label={label} text={json} />;
  }
  return (
    <Facts
      items={rows.map((
        [path, leaf],
      ) => [path, <Leaf key={path} value={leaf} />])}
    />
  );
}
