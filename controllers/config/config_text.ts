// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and redacts machine configurations. @module */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { LRUCache } from "lru-cache";
import { codeOf } from "../../lib/base/errors.ts";
import { type ConfigModel, loadConfig } from "../../talos/config/config_load.ts";
import { type ConfigDocument, parseDocuments } from "../../talos/config/documents.ts";
import { hashSecrets, type SecretHashes } from "../../talos/config/effects/secret_hashes.ts";
import { readSettings } from "../../talos/config/effects/settings.ts";
import { redactConfig } from "../../talos/config/redact.ts";
import { secretsHeaderOf } from "../../talos/config/secret_values.ts";

/** Every reconcile of a machine with a pending change needs the same redacted text again. */
const REDACTED = new WeakMap<Uint8Array, string>();

/** The workers of a set mostly have equal configurations, and each copy is decoded again after a GC. */
const REDACTED_BY_HASH = new LRUCache<string, string>({ max: 64 });

/** Redacts the secrets of a configuration. Returns an empty string if it cannot be parsed. */
export function redactedText(config: Uint8Array): string {
  return REDACTED.getOrInsertComputed(config, () => {
    const hash = createHash("sha256").update(config).digest("hex");
    const text = REDACTED_BY_HASH.get(hash) ?? redact(config);
    REDACTED_BY_HASH.set(hash, text);
    return text;
  });
}

/** Redacts a machine's text, which has the values of secrets where the generated one has them. */
export function redactedRunningText(running: string, generated: Uint8Array): string {
  const header = secretsHeaderOf(new TextDecoder().decode(generated));
  return redact(new TextEncoder().encode(header + running));
}

const HASHES = new WeakMap<Uint8Array, SecretHashes>();

/** The keyed hashes of the settings that {@linkcode redactedText} hides. */
export function secretHashesOf(config: Uint8Array): SecretHashes {
  const hashes = HASHES.get(config) ??
    hashSecrets(new TextDecoder().decode(config), readSettings(redactedText(config)));
  HASHES.set(config, hashes);
  return hashes;
}

function redact(config: Uint8Array): string {
  try {
    return redactConfig(new TextDecoder().decode(config));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return "";
  }
}

/** Parses a configuration. Returns `undefined` if it is invalid. */
export function documentsOf(text: string): readonly ConfigDocument[] | undefined {
  try {
    return parseDocuments(text);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
  }
}

/** Decodes a configuration. Returns no documents if it is invalid. */
export function modelOf(text: string): ConfigModel {
  try {
    return loadConfig(text);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return [];
  }
}

/** Compares parsed documents, because Talos may format a configuration differently. */
export function isSameConfig(left: string, right: string): boolean {
  if (left === right) return true;
  const [present, wanted] = [documentsOf(left), documentsOf(right)];
  const values = (documents: readonly ConfigDocument[]) => documents.map(({ value }) => value);
  return present !== undefined && wanted !== undefined &&
    isDeepStrictEqual(values(present), values(wanted));
}
