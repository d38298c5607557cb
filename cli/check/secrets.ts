// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps secrets out of a report, which often ends up in the public log of a CI job. @module */

import { documentsOf } from "../../controllers/config/config_text.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { mapStrings, maskValues } from "../../lib/lang/secret_references.ts";
import { credentialsAt } from "../../talos/config/adoption/credentials.ts";
import { type ConfigModel } from "../../talos/config/config_load.ts";
import { type ConfigDocument } from "../../talos/config/documents.ts";
import { maskDocument } from "../../talos/config/mask.ts";
import { redactModel } from "../../talos/config/redact.ts";
import { REDACTED_VALUE } from "../../talos/config/schema/scalars.ts";
import { insertedSecretsOf } from "../../talos/config/secret_values.ts";

/** Masking a shorter value everywhere would garble ordinary words. Diffs also hide it by its place. */
const SHORTEST_MASKED = 6;

/** A configuration for `diffMasked`, which also lacks the given values. */
export function concealedConfig(config: ConfigModel, secrets: readonly string[]): ConfigModel {
  return redactModel(config).map((document) => {
    const value = mapStrings(
      document.value,
      (text) => secrets.includes(text) ? REDACTED_VALUE : text,
    );
    return { ...document, value: maskDocument(value, document.kind) as typeof document.value };
  });
}

/** The strings of a configuration or a patch that `select` returns for its values. */
function collectValues(
  text: string,
  select: (document: ConfigDocument, path: readonly string[], value: string) => string[],
): string[] {
  const found: string[] = [];
  for (const document of documentsOf(text) ?? []) {
    mapStrings(document.value, (value, path) => {
      found.push(...select(document, path, value));
      return value;
    });
  }
  return found;
}

/** The credentials of a configuration or a patch, also of one that Talos would refuse. */
export function credentialsOfText(text: string): string[] {
  return collectValues(
    text,
    (document, path, value) =>
      credentialsAt(document.value, document.kind, path, value).map(({ start, end }) =>
        value.slice(start, end)
      ),
  );
}

/** The write-only secrets that a server has inserted, and the texts that contain them. */
export function writeOnlyValuesOf(config: string): string[] {
  try {
    const secrets = insertedSecretsOf(config).filter(Boolean);
    return collectValues(
      config,
      (_document, _path, value) =>
        secrets.flatMap((secret) => value.includes(secret) ? [value, secret] : []),
    );
  } catch (error) {
    // A configuration that cannot be loaded has no diff.
    if (codeOf(error) !== "invalidArgument") throw error;
    return [];
  }
}

/** The values that SOPS had encrypted. */
export function decryptedValuesOf(stored: string, decrypted: string): string[] {
  const valuesOf = (text: string) =>
    new Set(collectValues(text, (_document, _path, value) => [value]));
  return [...valuesOf(decrypted).difference(valuesOf(stored))];
}

/** Masks the credentials of some configurations, and further values, wherever a message quotes them. */
export function createMask(
  configs: readonly string[],
  further: readonly string[],
): (text: string) => string {
  const found = [...configs.flatMap(credentialsOfText), ...configs.flatMap(writeOnlyValuesOf)];
  const values = [...new Set([...found, ...further])].filter(({ length }) =>
    length >= SHORTEST_MASKED
  );
  return (text) => maskValues(text, values, REDACTED_VALUE);
}
