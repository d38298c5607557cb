// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the role and clusters to which a bearer token is limited. @module */

import type { Refuse } from "../../lib/cosi/resource.ts";
import { findRole, ROLES } from "./roles.ts";

/** The limits of a token, as a request or a rule gives them. */
export interface TokenScope {
  /** The highest role; empty for the role of the account. */
  readonly role: string;
  /** Empty for no limit. */
  readonly clusters: readonly string[];
}

const TOKEN_ROLES: readonly string[] = ROLES.filter((role) =>
  role !== "None" && role !== "InfraProvider"
);
const MAX_CLUSTERS = 200;

/** The distinct names in a list, whose items may have several names. */
export function clustersOf({ clusters }: Pick<TokenScope, "clusters">): string[] {
  return [...new Set(clusters.flatMap((item) => item.match(/[^\s,;]+/g) ?? []))].toSorted();
}

/** Reports the problems of a scope, under the fields `role` and `clusters`. */
export function checkTokenScope(scope: TokenScope, refuse: Refuse): void {
  if (scope.role !== "" && !TOKEN_ROLES.includes(findRole(scope.role) ?? "")) {
    refuse("role", `must be one of ${TOKEN_ROLES.join(", ")}`, scope.role.slice(0, 64));
  }
  const names = clustersOf(scope);
  // An unset variable in a script must not result in a token for all clusters.
  if (scope.clusters.length > 0 && names.length === 0) {
    refuse("clusters", "must name a cluster, or be left out");
  }
  if (names.length > MAX_CLUSTERS) {
    refuse("clusters", `must have at most ${MAX_CLUSTERS} names`, names.length);
  }
  const invalid = names.find((name) => !/^[\w.-]{1,253}$/.test(name));
  if (invalid !== undefined) {
    refuse("clusters", "must be names of clusters, without patterns", invalid.slice(0, 64));
  }
}
