// SPDX-License-Identifier: AGPL-3.0-or-later

/** Invalidates the decisions that the proxy has cached when a resource behind one changes. @module */

import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Identity, PublicKey, User } from "../../../resources/auth/accounts.ts";
import { TokenExchangeRule } from "../../../resources/auth/token_exchange_rule.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { KubernetesToken } from "../../../resources/kubernetes/session.ts";
import { type Decided, LEASE_MS } from "./decisions.ts";

/** Any decision may depend on these. */
const RULES = [AccessPolicy, TokenExchangeRule];

/** A decision depends on one resource of each. Other logins and clusters must not delay requests. */
const SUBJECTS = [KubernetesToken, ClusterUUID, Identity, User, PublicKey];

export interface Invalidation {
  /** See `decisions.ts`. */
  readonly generation: Int32Array;
  /** Call in the same tick as the decisions were made. */
  track(decided: Decided): void;
}

/** Watches until the signal aborts. */
export async function startInvalidation(
  state: Pick<StateCore, "openKindWatch">,
  signal: AbortSignal,
): Promise<Invalidation> {
  const generation = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  /** When a decision last depended on each resource ID, oldest first. */
  const used = new Map<string, number>();
  for (const kind of [...RULES, ...SUBJECTS]) {
    const isRule = RULES.some((rule) => rule === kind);
    const watch = await state.openKindWatch(kind, { signal });
    // The state calls this synchronously, before the writer learns that its change is stored.
    watch.onReady = () => {
      // Taking the events after an overrun would end the watch. Every change counts from then on.
      const isUsed = watch.overrun ||
        watch.take()?.some(({ resource }) => isRule || used.has(resource.metadata.id));
      if (isUsed) Atomics.add(generation, 0, 1);
    };
  }
  const track = ({ tokens, timeMs }: Decided): void => {
    for (const [tokenId, decision] of tokens) {
      if ("text" in decision) continue;
      const { identity, userId, keyId = "" } = decision.principal;
      for (const id of [tokenId, decision.cluster, identity, userId, keyId]) {
        used.delete(id);
        used.set(id, timeMs);
      }
    }
    for (const [id, usedMs] of used) {
      if (timeMs - usedMs <= LEASE_MS) break;
      used.delete(id);
    }
  };
  return { generation, track };
}
