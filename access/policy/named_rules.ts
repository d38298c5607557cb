// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the rules of the access policy that have the exact name of an account or a cluster, and what
 * a deletion does with them. A pattern or a label selector belongs to no single name.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { AccessPolicySpec } from "../../proto/gen/omni/specs_pb.ts";
import type { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { managerOf } from "../../resources/git_sources/managed.ts";
import { membershipOf } from "./members.ts";
import { checkPolicy, GROUP_PREFIX } from "./policy.ts";

type Rule = AccessPolicySpec["rules"][number];

/** The list of a rule that has accounts, or the one that has clusters. */
export type Side = "users" | "clusters";

function namesIn(policy: AccessPolicySpec, rule: Rule, side: Side): string[] {
  const names = rule[side].flatMap((entry) => {
    if (!entry.startsWith(GROUP_PREFIX)) return entry;
    const group = entry.slice(GROUP_PREFIX.length);
    const members: readonly { name: string }[] | undefined = side === "users"
      ? policy.userGroups[group]?.users
      : policy.clusterGroups[group]?.clusters;
    return members?.flatMap(({ name }) => name || []) ?? [];
  });
  return side === "users" ? names.map(identityOf) : names;
}

/** The identities or clusters that the rules name, directly or in a group. */
export function listNamed(policy: AccessPolicySpec | undefined, side: Side): string[] {
  return [...new Set(policy?.rules.flatMap((rule) => namesIn(policy, rule, side)))];
}

/** The rules that name an account or a cluster. */
export function rulesNaming(
  policy: AccessPolicySpec | undefined,
  side: Side,
  name: string,
): Rule[] {
  const wanted = side === "users" ? identityOf(name) : name;
  return policy?.rules.filter((rule) => namesIn(policy, rule, side).includes(wanted)) ?? [];
}

/** Describes a rule, such as "the role Reader on prod for ann@example.org". */
export function describeRule({ role, users, clusters, kubernetes }: Rule): string {
  const groups = kubernetes?.impersonate?.groups ?? [];
  const more = groups.length === 0 ? "" : ` with the Kubernetes groups ${groups.join(", ")}`;
  return `the role ${role || "None"}${more} on ${clusters.join(", ")} for ${users.join(", ")}`;
}

/**
 * Divides the rules that name an account or a cluster at its deletion. Only memberships are removed.
 * They stay too if git would write them again, or if a test of the policy needs them.
 */
export function splitAtDeletion(
  policy: Resource<typeof AccessPolicy> | undefined,
  side: Side,
  name: string,
): { readonly removed: Rule[]; readonly kept: Rule[] } {
  const named = rulesNaming(policy?.spec, side, name);
  if (policy === undefined || managerOf(policy.metadata) !== undefined) {
    return { removed: [], kept: named };
  }
  const removed = named.filter(membershipOf);
  let isValid = true;
  checkPolicy(withoutRules(policy.spec, removed), () => isValid = false);
  return isValid
    ? { removed, kept: named.filter((rule) => !removed.includes(rule)) }
    : { removed: [], kept: named };
}

/** The policy without some of its rules. */
export function withoutRules(policy: AccessPolicySpec, rules: readonly Rule[]): AccessPolicySpec {
  return { ...policy, rules: policy.rules.filter((rule) => !rules.includes(rule)) };
}

/** The sentences that say what the deletion of an account or a cluster does to the policy. */
export function describeDeletion(
  policy: Resource<typeof AccessPolicy> | undefined,
  side: Side,
  name: string,
): string[] {
  const { removed, kept } = splitAtDeletion(policy, side, name);
  const kind = side === "users" ? "account" : "cluster";
  return [
    ...removed.map((rule) => `Removes ${describeRule(rule)} from the access policy.`),
    ...kept.map((rule) =>
      `The access policy keeps ${
        describeRule(rule)
      }; a new ${kind} "${name}" gets it only with consent.`
    ),
  ];
}

/** The sentences that say which rules a new account gets by its name. */
export function describeCreation(policy: AccessPolicySpec | undefined, name: string): string[] {
  return rulesNaming(policy, "users", name).map((rule) =>
    `The access policy already names "${name}": it has ${describeRule(rule)}.`
  );
}
