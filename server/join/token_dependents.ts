// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Indexes the machines of each join token, and those that could not rejoin if the token were
 * revoked.
 *
 * @module
 */

import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { NodeUniqueTokenStatusSpec_State } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_INFRA_PROVIDER_ID } from "../../resources/labels.ts";
import { JoinTokenUsage } from "../../resources/link/join_token.ts";
import { Link, NodeUniqueTokenStatus } from "../../resources/link/link.ts";

/** The types whose changes concern the machine with their ID. */
export const DEPENDENCE_TYPES = [Link, JoinTokenUsage, NodeUniqueTokenStatus] as const;

/** The machines of one token. */
export interface TokenMachines {
  count: number;
  /** The reason why each machine depends on the token, by UUID. */
  readonly dependents: Map<string, string>;
}

/** An index that is updated incrementally, one machine at a time. */
export interface TokenDependents {
  /** Re-indexes a machine, and returns the tokens whose entries changed. */
  update(machineId: string): readonly string[];
  of(token: string): Readonly<TokenMachines>;
  machines(): Iterable<string>;
}

/** Creates an empty index. */
export function createTokenDependents(state: StateView): TokenDependents {
  const tokenOf = new Map<string, string>();
  const byToken = new Map<string, TokenMachines>();
  const of = (token: string): TokenMachines =>
    byToken.get(token) ?? { count: 0, dependents: new Map() };
  return {
    of,
    machines: () => tokenOf.keys(),
    update: (id) => {
      const link = peekResource(state, Link, id);
      const token = link && peekResource(state, JoinTokenUsage, id)?.spec.tokenId;
      const why = link && dependenceOf(state, id, LABEL_INFRA_PROVIDER_ID in link.metadata.labels);
      const before = tokenOf.get(id);
      if (before === token && (token === undefined || of(token).dependents.get(id) === why)) {
        return [];
      }
      if (before !== undefined) {
        const machines = of(before);
        machines.dependents.delete(id);
        if (--machines.count === 0) byToken.delete(before);
        tokenOf.delete(id);
      }
      if (token !== undefined) {
        const machines = of(token);
        machines.count++;
        if (why !== undefined) machines.dependents.set(id, why);
        byToken.set(token, machines);
        tokenOf.set(id, token);
      }
      return [before, token].filter((each) => each !== undefined);
    },
  };
}

function dependenceOf(state: StateView, id: string, isProvided: boolean): string | undefined {
  const status = peekResource(state, NodeUniqueTokenStatus, id)?.spec.state;
  if (status === undefined) {
    return "it has no node token: it was not reached yet, or its Talos is older than 1.6";
  }
  // Until it is installed, a provider's machine joins with the provider's token.
  if (status === NodeUniqueTokenStatusSpec_State.PERSISTENT || isProvided) return undefined;
  return "its node token is lost at each reboot until Talos is installed";
}
