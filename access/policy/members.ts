// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Edits the members of a cluster, for the CLI and the web interface. A membership is a rule of the
 * access policy with one account, one cluster and no Kubernetes groups. No other rule is changed.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  AccessPolicyRuleSchema,
  type AccessPolicySpec,
  AccessPolicySpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { findRole, higherRole, type Role } from "../../resources/auth/roles.ts";
import { compilePolicy, GROUP_PREFIX } from "./policy.ts";

type Rule = AccessPolicySpec["rules"][number];

/** The roles that a member can have. */
export const MEMBER_ROLES: readonly Role[] = ["Reader", "Operator", "Admin"];

/** An account, as far as the policy reads it. */
export interface PolicySubject {
  readonly identity: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** What the policy gives an account on one cluster. */
export interface ClusterAccess {
  /** The role of its membership. */
  readonly member: Role | undefined;
  /** The other rules that apply, each with its position from 1. */
  readonly rules: readonly { readonly number: number; readonly role: Role }[];
}

/** The identity and the cluster of a rule that is a membership. */
export function membershipOf(
  { users, clusters, kubernetes }: Rule,
): { readonly identity: string; readonly cluster: string } | undefined {
  const [[user = GROUP_PREFIX], [cluster = GROUP_PREFIX]] = [users, clusters];
  const isMembership = users.length === 1 && clusters.length === 1 &&
    ![user, cluster].some((name) => name.startsWith(GROUP_PREFIX)) &&
    !kubernetes?.impersonate?.groups.length;
  return isMembership ? { identity: identityOf(user), cluster } : undefined;
}

/** The identity whose membership of this cluster the rule is. */
function memberOf(rule: Rule, cluster: string): string | undefined {
  const membership = membershipOf(rule);
  return membership?.cluster === cluster ? membership.identity : undefined;
}

/** The identities with a membership, whether or not they have an account. */
export function listMembers(policy: AccessPolicySpec | undefined, cluster: string): string[] {
  return [...new Set(policy?.rules.flatMap((rule) => memberOf(rule, cluster) ?? []))];
}

/** The policy in which the account is a member with this role, or with "None" is no member. */
export function withMember(
  policy: AccessPolicySpec | undefined,
  { name, cluster, role }: { readonly name: string; readonly cluster: string; readonly role: Role },
): AccessPolicySpec {
  const identity = identityOf(name);
  const before = policy ?? create(AccessPolicySpecSchema);
  const isOwn = (rule: Rule): boolean => memberOf(rule, cluster) === identity;
  const at = before.rules.findIndex(isOwn);
  const rules = before.rules.filter((rule) => !isOwn(rule));
  const rule = before.rules[at] ??
    create(AccessPolicyRuleSchema, { users: [identity], clusters: [cluster] });
  if (role !== "None") rules.splice(at < 0 ? rules.length : at, 0, { ...rule, role });
  return { ...before, rules };
}

/** Compiles the policy once, and returns a function that tells an account's access to a cluster. */
export function accessReader(
  policy: AccessPolicySpec | undefined,
  cluster: string,
): (account: PolicySubject) => ClusterAccess {
  const grants = (policy ? compilePolicy(policy) : []).flatMap((grant, index) => {
    const rule = policy?.rules[index];
    if (rule === undefined || !grant.hasCluster({ name: cluster })) return [];
    return { ...grant, number: index + 1, isMembership: memberOf(rule, cluster) !== undefined };
  });
  return ({ identity, labels }) => {
    const own = grants.filter(({ hasUser }) => hasUser({ name: identity, labels }));
    const roles = own.filter(({ isMembership }) => isMembership).map(({ role }) => role);
    return {
      member: roles.length === 0 ? undefined : roles.reduce(higherRole),
      rules: own.filter(({ isMembership }) => !isMembership)
        .map(({ number, role }) => ({ number, role })),
    };
  };
}

/** Says what else gives the account more than `role`, because a membership lowers no role. */
export function describeOtherAccess(
  { rules }: ClusterAccess,
  ownRole: string,
  role: Role,
): string[] {
  const isHigher = (other: Role): boolean => higherRole(role, other) !== role;
  const own = findRole(ownRole) ?? "None";
  return [
    ...isHigher(own) ? [`has the role ${own} on all clusters`] : [],
    ...rules.filter((rule) => isHigher(rule.role)).map((rule) =>
      `has the role ${rule.role} by rule ${rule.number} of the access policy`
    ),
  ];
}
