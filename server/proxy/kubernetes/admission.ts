// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Who a token is in its cluster, asked of the gate at each request and while requests are open.
 *
 * @module
 */

import type { Tokens } from "../../../access/issuer/tokens.ts";
import type { Principal } from "../../../access/rights/principal.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import type { Gate } from "../../api/gate.ts";

/** As whom the requests of a token go on. */
export interface Admission {
  readonly principal: Principal;
  readonly cluster: string;
  readonly clusterUuid: string;
  readonly user: string;
  readonly groups: readonly string[];
}

/** Whoever may read a cluster here. Kubernetes gives it nothing until somebody binds a role to it. */
const READERS = "batuta:readers";

/** The groups of an account in a cluster. Throws for one that has neither a role nor a group there. */
export function requireGroups(
  gate: Gate,
  principal: Principal,
  cluster: string,
): readonly string[] {
  const { role, groups } = gate.rightsOn(principal, cluster);
  if (groups.length === 0) gate.require(principal, "Reader", cluster);
  return satisfies(role, "Reader") ? [...groups, READERS] : groups;
}

/** Throws `unauthenticated` for a token that has ended, `permissionDenied` for one without rights. */
export function admitToken(gate: Gate, tokens: Tokens, id: string): Admission {
  const { principal, spec: { cluster, clusterUuid, user, groups } } = tokens.get(id);
  const holder = { principal, cluster, clusterUuid };
  if (user === "") {
    return { ...holder, user: principal.identity, groups: requireGroups(gate, principal, cluster) };
  }
  // Any name may have any binding in the cluster, so only who may do all there can lend one.
  gate.require(principal, "Operator", cluster);
  return { ...holder, user, groups };
}
