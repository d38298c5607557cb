// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Inserts the values of write-only secrets into a configuration, and removes them again.
 *
 * A comment in the first line of the configuration records where the values are. Talos keeps the
 * text that it received, so every copy can be redacted without knowing the values: also an old one
 * after a rotation, and one that is read back from a machine.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import {
  createInsertionLimit,
  mapStrings,
  maskValues,
  SECRET_REFERENCE,
} from "../../lib/lang/secret_references.ts";
import {
  type ConfigModel,
  documentId,
  encodeConfig,
  loadConfig,
  type ModelDocument,
} from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { REDACTED_VALUE } from "./schema/scalars.ts";
import { valuesOfUnknown } from "./redact_unknown.ts";

/** A secret's value, and the version that a redacted configuration shows in its place. */
export interface SecretValue {
  readonly value: string;
  readonly version: number;
}

/** A string with secrets: its path, its length, and each value's range and replacement. */
type Place = readonly [path: string, length: number, spans: readonly Span[]];
type Span = readonly [start: number, end: number, shown: string];

const HEADER = "# batuta-secrets: ";
const HEADER_LINES = /^(?:# batuta-secrets: .*\n)*/;
const ENABLED = /\$\(secret:@([\w.-]+)\)/g;

/**
 * Marks the references of one patch to these secrets. After the patches are merged, the marks tell
 * references from the same text in a patch that does not use secrets.
 */
export function enableReferences(patch: string, names: readonly string[]): string {
  if (names.length === 0) return patch;
  return patch.replace(
    SECRET_REFERENCE,
    (whole, name: string) => names.includes(name) ? `$(secret:@${name})` : whole,
  );
}

/** Shows the references of a redacted configuration as they are written in a patch. */
export function withoutSecretVersions(redacted: string): string {
  return redacted.replace(/(\$\(secret:[\w.-]+)@\d+\)/g, "$1)");
}

function mapModel(
  model: ConfigModel,
  replace: (text: string, path: string, document: ModelDocument) => string,
): ConfigModel {
  return model.map((document) => ({
    ...document,
    value: mapStrings(
      document.value,
      (text, path) => replace(text, JSON.stringify([documentId(document), ...path]), document),
    ) as Fields,
  }));
}

/**
 * Replaces the enabled references in the string values of a configuration.
 *
 * @throws CodedError `invalidArgument` for a reference in a key or in the name of a document,
 *   for a multi-line value that begins with a space, and if the values are too large in all.
 */
export function insertSecrets(config: string, secrets: ReadonlyMap<string, SecretValue>): string {
  const places: Place[] = [];
  const model = loadConfig(config);
  refuseMisplaced(model, secrets);
  const limited = createInsertionLimit();
  const inserted = mapModel(model, (text, path) => {
    const spans: Span[] = [];
    let shift = 0;
    const result = text.replace(ENABLED, (whole, name: string, offset: number) => {
      const { value, version } = secrets.get(name) ?? {};
      if (value === undefined) return whole;
      spans.push([offset + shift, offset + shift + value.length, `$(secret:${name}@${version})`]);
      shift += value.length - whole.length;
      return limited(value);
    });
    if (spans.length > 0 && /^\n* /.test(result) && result.includes("\n")) {
      throw new CodedError(
        "invalidArgument",
        `Cannot insert a secret at ${path}: Talos's YAML format corrupts a multi-line value that begins with a space; remove the leading spaces from the secret`,
      );
    }
    if (spans.length > 0) places.push([path, result.length, spans]);
    return result;
  });
  if (places.length === 0) return config;
  const header = new TextEncoder().encode(JSON.stringify(places)).toBase64();
  return `${HEADER}${header}\n${encodeConfig(inserted)}`;
}

function refuseMisplaced(model: ConfigModel, secrets: ReadonlyMap<string, SecretValue>): void {
  const withoutValues = mapModel(
    model,
    (text, _path, { name }) => text === name ? text : text.replace(ENABLED, ""),
  );
  for (const [, name = ""] of encodeConfig(withoutValues).matchAll(ENABLED)) {
    if (!secrets.has(name)) continue;
    throw new CodedError(
      "invalidArgument",
      `Cannot insert secret "${name}": a secret may be part of a string value, but not of a key or of a document's name`,
    );
  }
}

/** The lines that record the secrets of a configuration; empty if it has none. */
export function secretsHeaderOf(config: string): string {
  return HEADER_LINES.exec(config)?.[0] ?? "";
}

/** The places by path. A configuration that is combined from two has two header lines. */
function placesOf(config: string): Map<string, Place[]> {
  try {
    const lines = secretsHeaderOf(config).split("\n").slice(0, -1);
    const places = lines.flatMap((line): Place[] =>
      JSON.parse(new TextDecoder().decode(Uint8Array.fromBase64(line.slice(HEADER.length))))
    );
    const byPath = Map.groupBy(places, ([path]) => path);
    if (places.every(([, , spans]) => spans.every(Array.isArray))) return byPath;
  } catch {
    // Reported below.
  }
  throw new CodedError("invalidArgument", `the comment "${HEADER.trim()}" is damaged`);
}

/** Replaces the values in the model of `config` by references such as `$(secret:NAME@VERSION)`. */
export function withoutSecrets(model: ConfigModel, config: string): ConfigModel {
  const places = placesOf(config);
  if (places.size === 0) return model;
  return mapModel(model, (text, path) => {
    const [place, ...others] = places.get(path) ?? [];
    if (place === undefined) return text;
    const [, length, spans] = place;
    if (length !== text.length || others.some((other) => `${other}` !== `${place}`)) {
      return REDACTED_VALUE;
    }
    return spans.reduceRight(
      (rest, [start, end, shown]) => rest.slice(0, start) + shown + rest.slice(end),
      text,
    );
  });
}

/** The values of the write-only secrets in a configuration. */
export function insertedSecretsOf(config: string): string[] {
  return namedSecretsOf(config).map(([, value]) => value);
}

/** The names and values of the write-only secrets in a configuration. */
export function namedSecretsOf(config: string): [name: string, value: string][] {
  const places = placesOf(config);
  const secrets: [string, string][] = [];
  mapModel(loadConfig(config), (text, path) => {
    for (const [start, end, shown] of (places.get(path) ?? []).flatMap(([, , spans]) => spans)) {
      secrets.push([/:([\w.-]+)@/.exec(shown)?.[1] ?? "", text.slice(start, end)]);
    }
    return text;
  });
  return secrets;
}

/** Removes the secrets of a configuration from a machine's message about it. */
export function hideSecretsOf(config: string, message: string): string {
  const values = [...insertedSecretsOf(config), ...valuesOfUnknown(loadConfig(config))];
  // A diff in the message also has the previous values, and splits long values.
  return maskValues(message.replace(/\s*\bdiff:[^]*/i, ""), values);
}
