// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the machine filter language. A machine must match all terms; matching ignores case.
 *
 * An invalid filter matches nothing, so that a typo never selects more machines.
 *
 * @module
 */

import { compareNames } from "../text/order.ts";
import { type MachineRow, type MachineState, STATES_BY_SEVERITY, stateWord } from "./row.ts";

type Test<R = MachineRow> = (row: R) => boolean;

type Labelled = Pick<MachineRow, "labels">;

/** A parsed filter. */
export interface Filter<R> {
  readonly matches: Test<R>;
  readonly problem?: string;
}

/** The prefix of system labels. Filters may omit it. */
export const SYSTEM_LABEL_PREFIX = "omni.sidero.dev/";

/** The labels that users have set. The result has no inherited properties. */
export function userLabelsOf(labels: Labelled["labels"]): Labelled["labels"] {
  const own = Object.entries(labels).filter(([name]) => !name.startsWith(SYSTEM_LABEL_PREFIX));
  return Object.setPrototypeOf(Object.fromEntries(own), null);
}

const MAX_LENGTH = 4_000;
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

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"?`;
/** A comma separates alternatives, unless another term follows it, as in label selectors. */
const VALUE = String.raw`(?:${QUOTED}|[^\s",]|,(?=[^\s!])(?![\w./-]+(?:!=|[=<>:])))*`;
const TERM = new RegExp(
  String.raw`(!?)(?:(${QUOTED}|[\w./-]+)(:|\s*(?:[!=<>]=|[=<>]))\s*)?(${VALUE})`,
  "gs",
);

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

/** Quotes a value so that a filter matches it literally. */
export function literal(value: string): string {
  return /^[\w./-]+$/.test(value)
    ? value
    : `"${value.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`;
}

function unquote(text: string): string {
  return text.startsWith('"')
    ? text.replace(/\\(.)|"/gs, (_, sign = "") => sign === "n" ? "\n" : sign)
    : text;
}

/** Returns the value of a label. The name may omit the system prefix or differ in case. */
export function labelOf({ labels }: Labelled, key: string): string | undefined {
  const exact = labels[key] ?? labels[SYSTEM_LABEL_PREFIX + key.toLowerCase()];
  if (exact !== undefined) return exact;
  for (const name in labels) {
    if (name.length === key.length && name.toLowerCase() === key.toLowerCase()) return labels[name];
  }
}

/** Matches a wildcard pattern without a regular expression, which could hang on many `*`. */
function hasParts(text: string, parts: readonly string[]): boolean {
  const [first = "", last = ""] = [parts[0], parts.at(-1)];
  if (parts.length === 1) return text === first;
  let at = first.length;
  for (const part of parts.slice(1, -1)) {
    const found = text.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return text.startsWith(first) && text.endsWith(last) && at <= text.length - last.length;
}

function alternatives(value: string): string[] {
  return value.toLowerCase().match(new RegExp(`${QUOTED}|[^,"]+`, "gs")) ?? [""];
}

function oneOf(
  value: string,
  { isPart = false, takesQuotedPart = false } = {},
): (text: string | undefined) => boolean {
  const patterns = alternatives(value).map((one) => {
    const isQuoted = one.startsWith('"');
    const parts = isQuoted ? [unquote(one)] : one.split("*");
    return (isQuoted ? takesQuotedPart : isPart) ? ["", ...parts, ""] : parts;
  });
  return (text) =>
    text !== undefined && patterns.some((parts) => hasParts(text.toLowerCase(), parts));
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
  const wanted = alternatives(value).map((one) => unquote(one).replace(/^v|\.[*x]?$/g, ""));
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
  if (key.toLowerCase() === "label") return (row) => labelOf(row, unquote(value)) !== undefined;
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

function ofTerm(key: string | undefined, sign: string, value: string): Test | string {
  if (key === undefined) return ofWord(value);
  // A hexadecimal key is the first group of an IPv6 address, not a field name.
  if (sign === ":" && /^[\da-f]{1,4}$/i.test(key)) return ofWord(`${key}:${value}`);
  if (key.toLowerCase() === "talos" && value !== '""') {
    return ofVersion(sign.replace(":", "="), value);
  }
  return sign === ":" ? ofField(key, value) : ofLabel(key, sign, value);
}

/** Compares the value of a label, as in `site=north` or `cores>=16`. */
export function ofLabel(key: string, sign: string, value: string): Test<Labelled> | string {
  const name = unquote(key);
  if (!/[<>]/.test(sign)) {
    const matches = memoize(oneOf(value));
    return (row) => matches(labelOf(row, name));
  }
  if (!/^\d+(\.\d+)?$/.test(value)) return `${name}${sign} needs a number, not "${value}"`;
  return (row) => {
    const number = parseFloat(labelOf(row, name) ?? "");
    return !isNaN(number) && holds(number - Number(value), sign);
  };
}

/** Parses a filter of machines. */
export function parseFilter(text: string): Filter<MachineRow> {
  return parseTerms(text, ofTerm);
}

/** Parses a filter. `testOf` returns the test of a term without its negation, or an error message. */
export function parseTerms<R>(
  text: string,
  testOf: (key: string | undefined, sign: string, value: string) => Test<R> | string,
): Filter<R> {
  if (text.length > MAX_LENGTH) {
    return { matches: () => false, problem: `A filter has at most ${MAX_LENGTH} characters` };
  }
  const tests: Test<R>[] = [];
  for (const [, not, key, sign = "", value = ""] of text.matchAll(TERM)) {
    if (key === undefined && value === "") continue;
    const test = testOf(key, sign.trim(), value);
    if (typeof test === "string") return { matches: () => false, problem: test };
    tests.push((not === "!") === sign.includes("!") ? test : (row) => !test(row));
  }
  return { matches: (row) => tests.every((test) => test(row)) };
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

/** The terms of a filter as they were written. */
export function termsOf(text: string): string[] {
  return text.slice(0, MAX_LENGTH + 1).match(TERM)?.filter(Boolean) ?? [];
}
