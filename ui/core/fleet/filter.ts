// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the filter of machines. A machine must match all terms; words and fields ignore case. @module */

import { compareNames } from "../text/order.ts";
import {
  alternatives,
  type Filter,
  type Labelled,
  oneOf as oneOfExactly,
  parseTerms,
  SYSTEM_LABEL_PREFIX,
  unquote,
} from "./filter_terms.ts";
import { type MachineRow, type MachineState, STATES_BY_SEVERITY, stateWord } from "./row.ts";

type Test = (row: MachineRow) => boolean;

/** The labels that users have set. The result has no inherited properties. */
export function userLabelsOf(labels: Labelled["labels"]): Labelled["labels"] {
  const own = Object.entries(labels).filter(([name]) => !name.startsWith(SYSTEM_LABEL_PREFIX));
  return Object.setPrototypeOf(Object.fromEntries(own), null);
}

const FIELDS = [
  "name",
  "id",
  "cluster",
  "set",
  "role",
  "state",
  "stage",
  "reason",
  "talos",
  "provider",
  "serial",
] as const;

function squeeze(word: string): string {
  return word.toLowerCase().replace(/[ _-]/g, "");
}

/** Saved filters may use the names of earlier versions: `running`, `needs-you`, `offline`, `free`. */
function namesOf(state: MachineState): string[] {
  return [squeeze(stateWord(state)), state === "attention" ? "needsyou" : state];
}

const FLAGS = new Map<string, Test>([
  ...STATES_BY_SEVERITY.flatMap((state) =>
    namesOf(state).map((name): [string, Test] => [name, (row) => row.state === state])
  ),
  ["connected", (row) => row.isConnected],
  ["locked", (row) => row.isLocked],
  ["cordoned", (row) => row.cordon !== "" && row.cordon !== "drain pending"],
  ["drained", (row) => row.cordon === "drained"],
  ["available", (row) => row.isAvailable],
]);

/** Returns the value of a label. The name may omit the system prefix or differ in case. */
export function labelOf({ labels }: Labelled, key: string): string | undefined {
  const exact = labels[key] ?? labels[SYSTEM_LABEL_PREFIX + key.toLowerCase()];
  if (exact !== undefined) return exact;
  for (const name in labels) {
    if (name.length === key.length && name.toLowerCase() === key.toLowerCase()) return labels[name];
  }
}

function oneOf(value: string, options?: Parameters<typeof oneOfExactly>[1]) {
  const matches = oneOfExactly(value.toLowerCase(), options);
  return (text: string): boolean => matches(text.toLowerCase());
}

/** Memoizes a function: thousands of rows share a few versions and labels, often in a run. */
function memoize<K, V>(find: (key: K) => V): (key: K) => V {
  const known = new Map<K, { key: K; value: V }>();
  let last: { key: K; value: V } | undefined;
  return (key) => {
    if (last === undefined || last.key !== key) last = known.get(key);
    if (last === undefined) known.set(key, last = { key, value: find(key) });
    return last.value;
  };
}

function holds(order: number, sign: string): boolean {
  return sign.includes(order < 0 ? "<" : order > 0 ? ">" : "=");
}

function ofVersion(sign: string, value: string): Test | string {
  const wanted = alternatives(value.toLowerCase()).map((one) =>
    unquote(one).replace(/^v|\.[*x]?$/g, "")
  );
  if (wanted.some((one) => !/^\d/.test(one))) {
    return `talos needs a version such as 1.13, not "${value}"`;
  }
  // 1.13 matches all its patch versions.
  const matches = memoize((talos: string) =>
    talos !== "" &&
    wanted.some((one) =>
      holds(compareNames(talos.split(".", one.split(".").length).join("."), one), sign)
    )
  );
  return (row) => matches(row.talos);
}

function ofField(key: string, value: string): Test | string {
  const field = FIELDS.find((one) => one === key.toLowerCase());
  if (field === undefined) {
    return `"${key}:" is unknown. Use ${FIELDS.join(", ")} or label; match a label with ${key}=…`;
  }
  if (field === "state" || field === "role") {
    const matches = oneOf(squeeze(value));
    return (row) => (field === "state" ? namesOf(row.state) : [squeeze(row.role)]).some(matches);
  }
  const matches = oneOf(value, { isPart: field === "reason" });
  return (row) => matches(row[field]);
}

const LABEL_TEXTS = new WeakMap<object, string>();

/** Returns the searchable text of labels, one per line. Rows share it, and keystrokes reuse it. */
function textOf(labels: MachineRow["labels"]): string {
  let text = LABEL_TEXTS.get(labels);
  if (text !== undefined) return text;
  const lines = [];
  for (const key in labels) {
    lines.push(key.startsWith(SYSTEM_LABEL_PREFIX) ? labels[key] : `${key}=${labels[key]}`);
  }
  LABEL_TEXTS.set(labels, text = lines.join("\n").toLowerCase());
  return text;
}

/** Searches the values of a machine. A `*` matches within one value. */
function ofWord(word: string): Test {
  const flags = alternatives(word).map((one) => FLAGS.get(squeeze(one)));
  if (flags.every(Boolean)) return (row) => flags.some((flag) => flag?.(row));
  const plain = /[*",]/.test(word) ? undefined : word.toLowerCase();
  const matches = plain === undefined
    ? oneOf(word, { isPart: true, takesQuotedPart: true })
    : (text: string) => text.toLowerCase().includes(plain);
  const [inCluster, inRole] = [memoize(matches), memoize(matches)];
  const [inStage, inReason] = [memoize(matches), memoize(matches)];
  const inLabels = (text: string): boolean =>
    plain === undefined ? matches(text) && text.split("\n").some(matches) : text.includes(plain);
  return (row) =>
    inCluster(row.cluster) || inRole(row.role) || inStage(row.stage) || inReason(row.reason) ||
    matches(row.name) || matches(row.addresses) || matches(row.serial) ||
    inLabels(textOf(row.labels)) ||
    // Short words skip the UUID, where they often match by chance.
    word.length >= 6 && matches(row.id);
}

function ofTerm(key: string | undefined, sign: string, value: string): Test | string | undefined {
  if (key === undefined) return ofWord(value);
  // A hexadecimal key is the first group of an IPv6 address, not a field name.
  if (sign === ":" && /^[\da-f]{1,4}$/i.test(key)) return ofWord(`${key}:${value}`);
  if (key.toLowerCase() === "talos" && value !== '""') {
    return ofVersion(sign.replace(":", "="), value);
  }
  return sign === ":" ? ofField(key, value) : undefined;
}

/** Parses a filter of these machines. */
export function parseFilter(text: string, rows: readonly Labelled[]): Filter<MachineRow> {
  return parseTerms(text, rows, ofTerm);
}

/**
 * Returns a function that filters successive versions of a list. It tests only the rows that differ
 * from the last version, because few rows change at a time.
 */
export function createSelector(matches: Test): (rows: readonly MachineRow[]) => MachineRow[] {
  let tested: readonly MachineRow[] = [];
  const results: boolean[] = [];
  return (rows) => {
    const selected = rows.filter((row, at) =>
      row === tested[at] ? results[at] : results[at] = matches(row)
    );
    tested = rows;
    return selected;
  };
}
