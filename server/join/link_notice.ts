// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when to delete the Link of an installed machine that has been disconnected for a long
 * time.
 *
 * The deletion is announced 30 days in advance. Both times are stored, so that they survive server
 * restarts.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ANNOTATION_FORGOTTEN_AT, LABEL_INFRA_PROVIDER_ID } from "../../resources/labels.ts";
import { JoinToken, JoinTokenUsage } from "../../resources/link/join_token.ts";
import { expiryMs, limitsOf } from "../../resources/link/join_token_terms.ts";
import { hasRevokedKey, type Link } from "../../resources/link/link.ts";

/**
 * A disconnected, installed free machine is forgotten this long after the warning.
 *
 * @limit Machines
 */
export const NOTICE_MS = 30 * 24 * 3_600_000;

/** The next step for the Link of a disconnected machine that is in no cluster. */
export function decideNotice(
  state: StateView,
  link: Resource<typeof Link>,
  { nowMs, forgetAfterMs }: { readonly nowMs: number; readonly forgetAfterMs: number },
): "keep" | "announce" | "wait" | "remove" {
  const { annotations, updated, created } = link.metadata;
  const writtenMs = Number((updated ?? created)?.seconds ?? 0n) * 1000;
  const endMs = Date.parse(annotations[ANNOTATION_FORGOTTEN_AT] ?? "");
  if (forgetAfterMs === 0 || !canRejoinWithoutLink(state, link)) return "keep";
  if (Number.isNaN(endMs)) return nowMs - writtenMs >= forgetAfterMs ? "announce" : "keep";
  // A brief reconnection writes the Link, which restarts the notice period.
  return nowMs >= Math.max(endMs, writtenMs + NOTICE_MS) ? "remove" : "wait";
}

/**
 * Whether the machine could rejoin without its Link, which needs a join token that stays valid.
 * False for a provider's machine, which is deleted with its request.
 */
function canRejoinWithoutLink(state: StateView, link: Resource<typeof Link>): boolean {
  const { id, labels } = link.metadata;
  if (LABEL_INFRA_PROVIDER_ID in labels || hasRevokedKey(link)) return false;
  const token = peekResource(
    state,
    JoinToken,
    peekResource(state, JoinTokenUsage, id)?.spec.tokenId ?? "",
  );
  if (token?.metadata.phase !== "running" || token.spec.revoked) return false;
  const { maxUses, machines = [id] } = limitsOf(token.metadata);
  return expiryMs(token.spec) === Infinity && maxUses === undefined && machines.includes(id);
}
