// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records which join token each machine used, and enforces a token's limits on uses and machines.
 *
 * A use belongs to a UUID permanently: the machine may reboot, be wiped or be removed, and join
 * again.
 *
 * @module
 */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import type { JoinRequest } from "../../link/provision/provision.ts";
import { LABEL_JOIN_TOKEN } from "../../resources/labels.ts";
import { JoinToken, JoinTokenUsage, JoinTokenUse } from "../../resources/link/join_token.ts";
import { Link } from "../../resources/link/link.ts";
import { limitsOf, tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import type { TokenVerdict } from "./token_verdict.ts";
import { defaultToken, ended, tokenIdOf, validateJoinToken } from "./tokens.ts";

type Presented = Pick<JoinRequest, "machineId" | "joinToken"> & { readonly hardwareUuid?: string };

/** The recorded uses of all tokens. */
export interface TokenUses {
  /** Validates a token for this machine. */
  judge(request: Presented, nowMs: number): TokenVerdict;
  /**
   * Records a use. Call it in the same tick as `judge`: the use is reserved before any `await`, so
   * two machines never both get the last use.
   */
  record(request: Presented, verdict: TokenVerdict): Promise<void>;
}

/** Creates the record of uses. */
export function createTokenUses(state: StateCore): TokenUses {
  /** By fingerprint: the IDs of the uses that are stored or about to be. */
  const taken = new Map<string, Set<string>>();
  const bookOf = (machineId: string, tokenId: string) => {
    const token = peekResource(state, JoinToken, tokenId);
    const { maxUses, machines } = limitsOf(token?.metadata ?? { annotations: {} });
    if (maxUses === undefined) return { machines };
    const fingerprint = tokenFingerprint(tokenId);
    const labels = { [LABEL_JOIN_TOKEN]: fingerprint };
    const uses = taken.get(fingerprint) ??
      new Set(listResources(state, JoinTokenUse, labels).map(({ metadata }) => metadata.id));
    taken.set(fingerprint, uses);
    return { machines, counted: { maxUses, uses, labels, id: `${fingerprint}/${machineId}` } };
  };
  return {
    judge: (request, nowMs) => {
      const verdict = validateJoinToken(state, request.joinToken, nowMs);
      if (verdict.kind !== "plain") return verdict;
      const { machines, counted } = bookOf(request.machineId, tokenIdOf(state, request.joinToken));
      if (
        machines?.some((id) => id === request.machineId || id === request.hardwareUuid) === false
      ) {
        return ended("the join token is for other machines");
      }
      if (counted === undefined || counted.uses.has(counted.id)) return verdict;
      return counted.uses.size < counted.maxUses ? verdict : ended("the join token is used up");
    },
    record: async (request, verdict) => {
      if (verdict.kind === "invalid") return;
      const own = verdict.kind === "plain" ? tokenIdOf(state, request.joinToken) : undefined;
      const { counted } = own === undefined ? {} : bookOf(request.machineId, own);
      if (counted !== undefined) {
        // If the write fails, the use stays reserved for this machine, which will retry.
        const { uses, id, labels } = counted;
        uses.add(id);
        await putResource(state, JoinTokenUse, { id, labels, spec: {} });
      }
      // A provider's secret is deleted with the provider, so its machines are configured with the
      // default token.
      const tokenId = own ?? defaultToken(state);
      await putResource(state, JoinTokenUsage, { id: request.machineId, spec: { tokenId } });
    },
  };
}

/** The number of writes per transaction. */
const BATCH = 256;

/**
 * Records the default token for machines without a usage, as earlier releases configured them with
 * it.
 */
export async function adoptMachines(state: StateCore): Promise<void> {
  const spec = { tokenId: defaultToken(state) };
  const ids = state.snapshot(Link).map(({ metadata }) => metadata.id)
    .filter((id) => peekResource(state, JoinTokenUsage, id) === undefined);
  for (let at = 0; at < ids.length; at += BATCH) {
    await Promise.all(
      ids.slice(at, at + BATCH).map((id) => putResource(state, JoinTokenUsage, { id, spec })),
    );
  }
}
