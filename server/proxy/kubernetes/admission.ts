// SPDX-License-Identifier: AGPL-3.0-or-later

/** Maps a kubeconfig token to a Kubernetes user and groups, with the current permissions. @module */

import { expiryOf, type Tokens } from "../../../access/issuer/tokens.ts";
import type { Principal } from "../../../access/permissions/principal.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import type { Authorizer } from "../../api/authorizer.ts";

/** The user and groups that a token's requests impersonate. */
export interface Admission {
  readonly principal: Principal;
  readonly cluster: string;
  readonly clusterUuid: string;
  readonly user: string;
  readonly groups: readonly string[];
  /** When the token or its key expires. */
  readonly expiresMs: number;
}

/**
 * The group of everyone who may read the cluster in Batuta. It has no permissions until a role is
 * bound to it.
 */
const READERS = "batuta:readers";

/** The Kubernetes groups of an account. Throws if it has no role and no group in the cluster. */
export function requireGroups(
  authorizer: Authorizer,
  principal: Principal,
  cluster: string,
): readonly string[] {
  const { role, groups } = authorizer.permissionsOn(principal, cluster);
  if (groups.length === 0) authorizer.require(principal, "Reader", cluster);
  return satisfies(role, "Reader") ? [...groups, READERS] : groups;
}

/**
 * Throws `unauthenticated` for an expired or revoked token, `permissionDenied` for one without
 * access. `invalidation.ts` lists the resources that this reads.
 */
export function admitToken(authorizer: Authorizer, tokens: Tokens, id: string): Admission {
  const { principal, spec } = tokens.get(id);
  const { cluster, clusterUuid, user, groups } = spec;
  const expiresMs = Math.min(expiryOf(spec), principal.keyExpiresMs ?? Infinity);
  const holder = { principal, cluster, clusterUuid, expiresMs };
  if (user === "") {
    return {
      ...holder,
      user: principal.identity,
      groups: requireGroups(authorizer, principal, cluster),
    };
  }
  // Any user name may have any binding, so only a cluster administrator may issue a token for one.
  authorizer.require(principal, "Operator", cluster);
  return { ...holder, user, groups };
}
