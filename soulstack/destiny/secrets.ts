// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * References to secrets, and the texts of one run that nobody may be shown.
 *
 * What is made from a secret is one too. To find that out, an expression or a template that reads
 * one is evaluated a second time with the secret masked: what differs came from it.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { REDACTED } from "../../base/redact.ts";
import type { Value } from "../../lang/template/values.ts";
import { type Place, refusal } from "./finding.ts";
import { fieldOf, mapScalars, textsOf } from "./value.ts";

/** What begins a reference. */
export const VAULT_PREFIX = "vault:";

/** How a reference is written, for messages. */
export const REFERENCE_FORM =
  'A secret is named as "mount/path" or "mount/path#field", without "${" and ".."';

/** Shorter pieces of secrets tell nothing, and masking them would hit every other word. */
const MIN_DERIVED_LENGTH = 4;

/** Gives the fields at `mount/path`, or `undefined`. */
export type ReadSecret = (path: string) => Value | undefined;

/** Reads `mount/path#field`. */
export function parseReference(
  text: string,
): { path: string; field: string | undefined } | undefined {
  const [, path, field] = /^([\w.@-]+(?:\/[\w.@-]+)+)(?:#([\w.@-]+))?$/.exec(text) ?? [];
  if (path === undefined || path.split("/").some((part) => /^\.+$/.test(part))) return undefined;
  return { path, field };
}

/** The secrets that a run has met. */
export class Secrets {
  readonly #read: ReadSecret;
  readonly #texts = new Set<string>();

  constructor(read: ReadSecret) {
    this.#read = read;
  }

  /** The value of `mount/path#field`, which is hidden from here on. */
  resolve(text: string, place: Place): Value {
    const reference = parseReference(text);
    if (reference === undefined) throw refusal(place, "vault_ref_invalid_format", REFERENCE_FORM);
    const fields = this.#read(reference.path);
    const value = reference.field === undefined ? fields : fieldOf(fields, reference.field);
    if (value === undefined) {
      throw refusal(
        place,
        "secret_missing",
        `There is no secret "${text}": store it, or correct the reference`,
      );
    }
    this.hide(value);
    return value;
  }

  /** Hides all texts and numbers of a value, also as programs quote and encode them. */
  hide(value: Value): void {
    for (const text of textsOf(value)) {
      if (text.trim() === "") continue;
      this.#texts.add(text);
      this.hideDerived([
        text,
        encodeURIComponent(text.toWellFormed()),
        Buffer.from(text).toString("base64").replace(/=+$/, ""),
      ]);
    }
  }

  /** Hides the lines of a result that the same work on masked values does not give. */
  hideDerived(result: Value, ofMasked: Value = null): void {
    const linesOf = (value: Value) =>
      textsOf(value).flatMap((text) => text.split("\n")).map((line) => line.trim());
    const harmless = new Set(linesOf(ofMasked));
    for (const line of linesOf(result)) {
      if (line.length < MIN_DERIVED_LENGTH || harmless.has(line)) continue;
      this.#texts.add(line).add(JSON.stringify(line).slice(1, -1));
    }
  }

  /** Whether a secret stands anywhere in a value. */
  areIn(value: Value): boolean {
    if (this.#texts.size === 0) return false;
    return textsOf(value).some((text) =>
      this.#texts.has(text) || this.#texts.values().some((secret) => text.includes(secret))
    );
  }

  /** A text without the secrets in it; those that overlap go as one. */
  mask(text: string): string {
    const spans: (readonly [number, number])[] = [];
    for (const secret of this.#texts) {
      for (let at = text.indexOf(secret); at >= 0; at = text.indexOf(secret, at + 1)) {
        spans.push([at, at + secret.length]);
      }
    }
    let [masked, done] = ["", 0];
    for (const [start, end] of spans.sort((a, b) => a[0] - b[0])) {
      if (start >= done) masked += text.slice(done, start) + REDACTED;
      done = Math.max(done, end);
    }
    return masked + text.slice(done);
  }

  /** A value without the secrets in it. */
  maskValue(value: Value): Value {
    return mapScalars(value, (each) => {
      if (this.#texts.has(String(each))) return REDACTED;
      return typeof each === "string" ? this.mask(each) : each;
    });
  }
}
