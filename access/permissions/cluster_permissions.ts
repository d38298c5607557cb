// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes a caller's permissions on a cluster: the account's role, raised by the access policy and
 * capped by the role of the signing key, or by the role and clusters of the bearer token.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { nameOf } from "../../resources/auth/names.ts";
import type { Role } from "../../resources/auth/roles.ts";
import {
  type ClusterGrant,
  combineGrants,
  compilePolicy,
  type Grant,
  withOwnRole,
} from "../policy/policy.ts";
import type { Principal } from "./principal.ts";

/**
 * Caches compiled rules per policy version (keyed by its metadata) and Identity version (keyed by
 * its labels).
 */
const compiled = new WeakMap<object, { all: Grant[]; own: WeakMap<object, Grant[]> }>();

const NO_GRANTS: readonly Grant[] = [];

/**
 * The rules that match a principal. A token that is limited to clusters has its account's role as
 * one more rule, and every rule is limited to those clusters.
 */
export function grantsOf(state: StateView, principal: Principal): readonly Grant[] {
  const granted = policyGrantsOf(state, principal);
  const { bearer } = principal;
  if (bearer === undefined || bearer.clusters.length === 0) return granted;
  const all = () => true;
  const own = { role: bearer.accountRole, groups: [], hasUser: all, hasCluster: all, clusters: "" };
  return [own, ...granted].map((grant) => ({
    ...grant,
    hasCluster: (cluster) => bearer.clusters.includes(cluster.name) && grant.hasCluster(cluster),
  }));
}

/** The list is cached until the policy or the Identity changes. */
function policyGrantsOf(state: StateView, { kind, identity, labels }: Principal): readonly Grant[] {
  // A rule for "*" applies to users and service accounts, never to providers.
  if (kind === "provider" || kind === "anonymous") return NO_GRANTS;
  const policy = peekResource(state, AccessPolicy, ACCESS_POLICY_ID);
  if (policy?.metadata.phase !== "running") return NO_GRANTS;
  let rules = compiled.get(policy.metadata);
  if (rules === undefined) {
    compiled.set(policy.metadata, rules = { all: compilePolicy(policy.spec), own: new WeakMap() });
  }
  let own = rules.own.get(labels);
  if (own === undefined) {
    own = rules.all.filter(({ hasUser }) => hasUser({ name: identity, labels }));
    rules.own.set(labels, own);
  }
  return own;
}

/**
 * Returns a principal's role and Kubernetes groups on a cluster, or its server-wide role if no
 * cluster is given.
 */
export function permissionsOn(
  state: StateView,
  principal: Principal,
  cluster?: string,
): ClusterGrant {
  if (!cluster) return { role: principal.role, groups: [] };
  return withOwnRole(
    principal.role,
    combineGrants(grantsOf(state, principal), cluster),
    principal.keyRole,
  );
}

/** The error that names the required role and the caller's role. */
export function lacksRole(
  action: string,
  wanted: Role,
  { identity, role, cluster, bearer }: Pick<Principal, "identity" | "role" | "bearer"> & {
    cluster?: string | undefined;
  },
): CodedError {
  const limit = bearer?.clusters.length
    ? `, which is limited to ${bearer.clusters.join(", ")}`
    : "";
  const token = bearer ? ` with this token${limit}` : "";
  const where = cluster ? ` on the cluster ${JSON.stringify(cluster)}` : "";
  return new CodedError(
    "permissionDenied",
    `Cannot ${action}: it needs the role ${wanted === "Auditor" ? "Auditor or Admin" : wanted}` +
      `${where}, and "${nameOf(identity)}" has ${role}${token}`,
  );
}
