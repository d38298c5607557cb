// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes a task, a loop item or the input of a destiny in a later run, although its position or
 * some of its fields have changed. A fingerprint holds only hashes, of redacted values.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { isMap, type Value } from "../../../lib/lang/template/values.ts";
import type { Secrets } from "../secrets.ts";
import { showValue } from "../value.ts";

/** The hash of all fields, then those of the fields that set it apart, separated by spaces. */
export type Fingerprint = string;

/** The hashes of the fields of a task or value, and its fingerprint among its siblings. */
export interface Identity {
  readonly fields: ReadonlySet<string>;
  readonly whole: string;
  readonly fingerprint: Fingerprint;
  /** The identity in the entries of 0.7.0 and earlier, which masked every text that equals a secret. */
  readonly former?: () => Identity | undefined;
}

/** A value with its redacted form, which identifies it: a short secret can be guessed from a hash. */
export interface Identified<T extends Value = Value> {
  readonly value: T;
  readonly redacted: T;
}

const MAX_FIELDS = 24;

export function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 10);
}

/** `isDistinctive` gets the number of siblings that have a field. */
export function identify(
  siblings: readonly (readonly string[])[],
  isDistinctive: (count: number) => boolean,
): Identity[] {
  const all = siblings.map((fields) => new Set(fields.map(shortHash)));
  const counts = new Map<string, number>();
  for (const fields of all) {
    for (const each of fields) counts.set(each, (counts.get(each) ?? 0) + 1);
  }
  return all.map((fields) => {
    const whole = shortHash([...fields].sort().join());
    const own = [...fields].filter((each) => isDistinctive(counts.get(each) ?? 0));
    return { fields, whole, fingerprint: [whole, ...own.slice(0, MAX_FIELDS)].join(" ") };
  });
}

/** A field that all values share, such as a release, does not say what a task acts on. */
function identifyFields(values: readonly Value[], show: (field: Value) => string): Identity[] {
  return identify(
    values.map((value) => (isMap(value) ? Object.entries(value) : [value]).map(show)),
    (count) => count < values.length || !isMap(values[0] ?? null),
  );
}

export function identifyValues(all: readonly Identified[], secrets: Secrets): Identity[] {
  let former: Identity[] | undefined;
  const identifyFormer = () =>
    identifyFields(
      all.map(({ value }) => value),
      (field) => secrets.mask(showValue(secrets.maskValue(field))),
    );
  return identifyFields(all.map(({ redacted }) => redacted), showValue)
    .map((identity, index) => ({
      ...identity,
      former: () => (former ??= identifyFormer())[index],
    }));
}

/**
 * Returns the candidates that a fingerprint stands for. If that is ambiguous it returns several,
 * because repeating work is safer than losing it.
 */
export function recognize<T>(
  fingerprint: Fingerprint,
  candidates: readonly T[],
  identityOf: (candidate: T) => Identity | undefined,
): T[] {
  const [whole, ...own] = fingerprint.split(" ");
  const tests: ((identity: Identity | undefined) => boolean)[] = [
    (identity) => identity?.whole === whole,
    (identity) => own.every((field) => identity?.fields.has(field)),
    (identity) => own.some((field) => identity?.fields.has(field)),
  ];
  return firstMatches(
    candidates,
    tests.flatMap((
      test,
    ) => [(each: T) => test(identityOf(each)), (each: T) => test(identityOf(each)?.former?.())]),
  );
}

/** Like {@linkcode recognize} for many fingerprints, in linear time while the values are unchanged. */
export function recognizeAll(
  fingerprints: readonly Fingerprint[],
  candidates: readonly Identity[],
): { found: Set<Identity>; missing: Fingerprint[] } {
  const byWhole = Map.groupBy(candidates, ({ whole }) => whole);
  const matches = fingerprints.map((each) =>
    byWhole.get(each.split(" ")[0] ?? "") ?? recognize(each, candidates, (same) => same)
  );
  return {
    found: new Set(matches.flat()),
    missing: fingerprints.filter((_, index) => matches[index]?.length === 0),
  };
}

/** Returns the candidates that pass the first test that any of them passes. */
export function firstMatches<T>(
  candidates: readonly T[],
  tests: readonly ((candidate: T) => boolean)[],
): T[] {
  const test = tests.find((each) => candidates.some(each));
  return test ? candidates.filter(test) : [];
}
