// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves `vault:` secret references and masks the secrets of one run in its output.
 *
 * A value derived from a secret is masked too. To detect this, an expression or template that reads
 * a secret's text is evaluated a second time with that text masked. Masking can hit an ordinary
 * word, so it decides nothing else: `redaction.ts` says which values are secret.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { REDACTED } from "../../lib/base/redact.ts";
import { isList, isMap, type Value } from "../../lib/lang/template/values.ts";
import { sourceError, type SourcePosition } from "./finding.ts";
import { fieldOf, showValue, textsOf } from "./value.ts";

/** The prefix of a secret reference. */
export const VAULT_PREFIX = "vault:";

/** The error message for a malformed secret reference. */
export const REFERENCE_FORM =
  'A secret reference must have the form "mount/path" or "mount/path#field", without "${" and ".."';

/** Shorter fragments of secrets reveal nothing, and masking them would hit many ordinary words. */
const MIN_DERIVED_LENGTH = 4;

const START_LENGTH = 4;

/**
 * Returns the fields at `mount/path`, `undefined` if there are none, or an error if access is
 * denied.
 */
export type ReadSecret = (path: string, field: string | undefined) => Value | Error | undefined;

/** Parses `mount/path#field`. */
export function parseReference(
  text: string,
): { path: string; field: string | undefined } | undefined {
  const [, path, field] = /^([\w.@-]+(?:\/[\w.@-]+)+)(?:#([\w.@-]+))?$/.exec(text) ?? [];
  if (path === undefined || path.split("/").some((part) => /^\.+$/.test(part))) return undefined;
  return { path, field };
}

/** The Keeper's own secrets, which no `vault_scope` can give access to. */
const RESERVED_PATH = /^secret\/(?:data\/)?(?:keeper|internal)(?:\/|$)/i;

/** Checks a path that an operator chose. Each item of `scope` is a path, or a prefix and `*`. */
export function findScopeFault(
  path: string,
  scope: readonly string[],
): "outside" | "reserved" | undefined {
  const covers = (each: string) =>
    each.endsWith("/*") ? path.startsWith(each.slice(0, -1)) : path === each;
  if (!scope.some(covers)) return "outside";
  return RESERVED_PATH.test(path) ? "reserved" : undefined;
}

/** The secrets that a run has used so far. */
export class Secrets {
  readonly #read: ReadSecret;
  readonly #texts = new Set<string>();
  /** The secrets of other runs, which the hosts may still have. */
  readonly #others = new Set<string>();
  /** The lengths of the secrets by prefix, so that masking stays fast with many secrets. */
  readonly #lengths = new Map<string, Set<number>>();
  readonly #startLengths = new Set<number>();
  /** Caches masked values. A value cannot derive from a secret that is read later. */
  readonly #masked = new WeakMap<object, Value>();

  constructor(read: ReadSecret) {
    this.#read = read;
  }

  /** Returns the value of `mount/path#field`, and masks that value from now on. */
  resolve(text: string, place: SourcePosition): Value {
    const reference = parseReference(text);
    if (reference === undefined) {
      throw sourceError(place, "vault_ref_invalid_format", REFERENCE_FORM);
    }
    const fields = this.#read(reference.path, reference.field);
    if (fields instanceof Error) throw sourceError(place, "vault_ref_not_allowed", fields.message);
    const value = reference.field === undefined ? fields : fieldOf(fields, reference.field);
    // YAML parses a password that starts with "#" or "&" as null, which modules treat as absent.
    if (value === undefined || value === null) {
      throw sourceError(
        place,
        "secret_missing",
        `There is no secret "${text}": store it, or correct the reference`,
      );
    }
    this.hide(value);
    return value;
  }

  /** Masks all strings and numbers of a value from now on, also in quoted and encoded forms. */
  hide(value: Value): void {
    for (const text of textsOf(value)) {
      if (text.trim() === "") continue;
      this.#add(text);
      this.hideDerived([
        text,
        encodeURIComponent(text.toWellFormed()),
        Buffer.from(text).toString("base64").replace(/=+$/, ""),
      ]);
    }
  }

  /**
   * Masks the lines of `result` that are not in `ofMasked`, the result computed from masked values.
   */
  hideDerived(result: Value, ofMasked: Value = null): void {
    const linesOf = (value: Value) =>
      textsOf(value).flatMap((text) => text.split("\n")).map((line) => line.trim());
    const harmless = new Set(linesOf(ofMasked));
    for (const line of linesOf(result)) {
      if (line.length < MIN_DERIVED_LENGTH || harmless.has(line)) continue;
      this.#add(line);
      this.#add(JSON.stringify(line).slice(1, -1));
    }
  }

  /**
   * Masks the secrets of other runs in what hosts report. They do not make a value of this run
   * secret, so they change no request.
   */
  hideInReports(texts: readonly string[]): void {
    for (const text of texts) if (text.length >= MIN_DERIVED_LENGTH) this.#add(text, this.#others);
  }

  /** The secrets of this run, in all the forms that are masked. */
  get texts(): ReadonlySet<string> {
    return this.#texts;
  }

  #add(text: string, to = this.#texts): void {
    const start = text.slice(0, START_LENGTH);
    to.add(text);
    this.#startLengths.add(start.length);
    this.#lengths.set(start, (this.#lengths.get(start) ?? new Set<number>()).add(text.length));
  }

  /** Lists the secrets that occur in a value, so that a later run can mask them too. */
  listIn(value: Value): string[] {
    const all = showValue(value);
    return [...this.#texts].filter((text) => all.includes(JSON.stringify(text).slice(1, -1)));
  }

  /** Whether a value contains a secret. */
  areIn(value: Value): boolean {
    return !Object.is(this.maskValue(value), value);
  }

  /** Replaces the secrets in a string. Overlapping secrets are replaced as one. */
  mask(text: string): string {
    return this.#texts.size === 0 ? text : this.#replace(text, (part) => this.#texts.has(part));
  }

  /** Also replaces the secrets of other runs, in a text that comes from a host. */
  maskReport(text: string): string {
    if (this.#others.size === 0) return this.mask(text);
    return this.#replace(text, (part) => this.#texts.has(part) || this.#others.has(part));
  }

  #replace(text: string, isSecret: (part: string) => boolean): string {
    let [masked, done] = ["", 0];
    for (let at = 0; at < text.length; at++) {
      for (const size of this.#startLengths) {
        for (const length of this.#lengths.get(text.slice(at, at + size)) ?? []) {
          if (!isSecret(text.slice(at, at + length))) continue;
          if (at >= done) masked += text.slice(done, at) + REDACTED;
          done = Math.max(done, at + length);
        }
      }
    }
    return masked + text.slice(done);
  }

  /** Replaces the secrets in a value. Returns the same object if it contains no secret. */
  maskValue(value: Value): Value {
    if (this.#texts.size === 0) return value;
    if (typeof value === "string") return this.mask(value);
    if (!isList(value) && !isMap(value)) return this.#texts.has(String(value)) ? REDACTED : value;
    let masked = this.#masked.get(value);
    if (masked !== undefined) return masked;
    const entries = Object.entries(value).map(([key, item]) =>
      [key, this.maskValue(item), item] as const
    );
    if (entries.every(([, after, before]) => Object.is(after, before))) masked = value;
    else {masked = isList(value)
        ? entries.map(([, after]) => after)
        : Object.fromEntries(entries.map(([key, after]) => [key, after]));}
    this.#masked.set(value, masked);
    return masked;
  }
}
