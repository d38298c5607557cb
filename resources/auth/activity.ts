// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats the last activity of accounts and their public keys, for status resources and API lists.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type Timestamp, timestampDate, TimestampSchema } from "@bufbuild/protobuf/wkt";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { IdentityLastActive, PublicKey, PublicKeyLastActive } from "./accounts.ts";

/** A service account's public key, as the API shows it. */
export interface ShownKey {
  readonly id: string;
  readonly armored: string;
  readonly expiration: Timestamp | undefined;
  readonly created: Timestamp | undefined;
  readonly lastUsed: Timestamp | undefined;
}

/** Formats a time in RFC 3339, to the second. Returns an empty string for no time. */
export function showTime(time: Timestamp | undefined): string {
  return time === undefined ? "" : timestampDate(time).toISOString().replace(/\.\d+/, "");
}

/** Formats the time of an account's last activity. Returns an empty string if it was never used. */
export function showLastActive(active: Resource<typeof IdentityLastActive> | undefined): string {
  return showTime(active?.spec.lastActive);
}

/** The keys of an account without its tokens, sorted by expiration time, earliest first. */
export function showKeys(
  keys: readonly Resource<typeof PublicKey>[],
  uses: readonly Resource<typeof PublicKeyLastActive>[],
): ShownKey[] {
  const lastUses = new Map(uses.map(({ metadata, spec }) => [metadata.id, spec.lastUsed]));
  const shown = keys.filter(({ metadata, spec }) => metadata.phase === "running" && !spec.bearer);
  return shown.map(({ metadata, spec }) => ({
    id: metadata.id,
    armored: new TextDecoder().decode(spec.publicKey),
    expiration: spec.expiration,
    created: metadata.created && create(TimestampSchema, metadata.created),
    lastUsed: lastUses.get(metadata.id),
  })).toSorted((a, b) => Number(a.expiration?.seconds) - Number(b.expiration?.seconds));
}
