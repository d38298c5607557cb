// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Background maintenance of accounts: records last-use times, and removes expired keys and orphans.
 *
 * @module
 */

import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import {
  IdentityLastActive,
  LABEL_IDENTITY,
  LABEL_USER_ID,
  PublicKey,
  PublicKeyLastActive,
  User,
} from "../../resources/auth/accounts.ts";
import { kindOf, localPartOf } from "../../resources/auth/names.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { expiryOf } from "./keys.ts";
import { destroyAccount, findAccount, listAccounts, withAccountLock } from "./users.ts";

/** One use of an account and its key. */
export interface Use {
  readonly identity: string;
  readonly userId: string;
  readonly keyId?: string;
}

/** A time of last use is written at most this often. */
const USE_PRECISION_MS = 60_000;

/**
 * How long an expired service account key is kept, so that listings and errors can show the expiry.
 */
const EXPIRED_KEPT_MS = 30 * 86_400_000;

/** Records the last use of an account and its key. */
export function recordUse(
  state: StateCore,
  { identity, userId, keyId }: Use,
  nowMs: number,
): Promise<void> {
  return withAccountLock(state, async () => {
    const last = keyId === undefined
      ? peekResource(state, IdentityLastActive, identity)?.spec.lastActive
      : peekResource(state, PublicKeyLastActive, keyId)?.spec.lastUsed;
    if (last !== undefined && Math.abs(nowMs - timestampMs(last)) < USE_PRECISION_MS) return;
    if (findAccount(state, identity)?.userId !== userId) return;
    const now = timestampFromMs(nowMs);
    const labels = { [LABEL_IDENTITY]: identity, [LABEL_USER_ID]: userId };
    await putResource(state, IdentityLastActive, {
      id: identity,
      labels,
      spec: { lastActive: now },
    });
    if (keyId === undefined) return;
    await putResource(state, PublicKeyLastActive, { id: keyId, labels, spec: { lastUsed: now } });
  });
}

async function removeWhere<T extends ResourceType>(
  state: StateCore,
  type: T,
  isOver: (resource: Resource<T>) => boolean,
): Promise<void> {
  const over = listResources(state, type).filter(isOver);
  await Promise.all(over.map(({ metadata }) => removeResource(state, type, metadata.id)));
}

/** Removes expired keys, accounts of deleted providers, and resources orphaned by a crash. */
export async function pruneAccounts(state: StateCore, nowMs: number): Promise<void> {
  for (const { kind, identity } of listAccounts(state)) {
    if (kind !== "provider" || peekResource(state, InfraProvider, localPartOf(identity))) continue;
    await destroyAccount(state, identity);
  }
  await withAccountLock(state, async () => {
    const users = new Set(listAccounts(state).map(({ userId }) => userId));
    const isOrphan = ({ metadata }: Resource<ResourceType>): boolean =>
      !users.has(metadata.labels[LABEL_USER_ID] ?? "");
    await removeWhere(state, User, ({ metadata }) => !users.has(metadata.id));
    await removeWhere(state, PublicKey, (key) => {
      const isRenewed = kindOf(key.spec.identity?.email ?? "") === "user" || key.spec.bearer?.rule;
      const keptMs = isRenewed ? 0 : EXPIRED_KEPT_MS;
      return isOrphan(key) || key.metadata.phase !== "running" || expiryOf(key) + keptMs <= nowMs;
    });
    await removeWhere(state, IdentityLastActive, isOrphan);
    await removeWhere(
      state,
      PublicKeyLastActive,
      ({ metadata }) => peekResource(state, PublicKey, metadata.id) === undefined,
    );
  });
}
