// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells which secrets of a configuration have changed, without storing them. @module */

import { createHmac } from "node:crypto";
import { REDACTED_VALUE } from "../schema/scalars.ts";
import { readSettings, type Settings } from "./settings.ts";

/** By the ID of a setting. */
export type SecretHashes = Readonly<Record<string, string>>;

/**
 * Hashes each setting that redaction has changed. The key is the machine token, which is random,
 * secret and the same on all machines of a cluster, so a hash does not help to guess a password.
 */
export function hashSecrets(config: string, redacted: Settings): SecretHashes {
  const settings = readSettings(config);
  const key = settings.get("machine.token")?.value;
  if (key === undefined) return {};
  return Object.fromEntries([...redacted].flatMap(([id, shown]) => {
    const { value } = settings.get(id) ?? shown;
    if (value === shown.value || shown.effect.isInert) return [];
    return [[
      id,
      createHmac("sha256", key).update(`${shown.key} ${value}`).digest("hex").slice(0, 16),
    ]];
  }));
}

/** Redacted settings whose values differ if their secrets do. */
export function withSecretHashes(redacted: Settings, hashes: SecretHashes): Settings {
  return new Map(
    [...redacted].map((
      [id, setting],
    ) => [
      id,
      Object.hasOwn(hashes, id) ? { ...setting, value: `${setting.value} ${hashes[id]}` } : setting,
    ]),
  );
}

/**
 * Stands in for hashes that were not recorded. Credentials for registries and networks count as
 * changed; the cluster's own secrets do not, because no patch sets them.
 */
export function assumeHashes(redacted: Settings, desired: SecretHashes): SecretHashes {
  const unknown = [...redacted].filter(([, { effect, value }]) =>
    effect.probes !== undefined && value.includes(REDACTED_VALUE)
  );
  return { ...desired, ...Object.fromEntries(unknown.map(([id]) => [id, UNKNOWN_HASH])) };
}

/** Ends the value of a setting whose secret may or may not have changed. */
export const UNKNOWN_HASH = "?";
