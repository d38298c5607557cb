// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compiles, validates and evaluates the access policy. Rules only add permissions: a user gets the
 * highest role and all Kubernetes groups of the matching rules.
 *
 * @module
 */

import type { Refuse } from "../../lib/cosi/resource.ts";
import { labelsMatch } from "../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../lib/cosi/state/label_selector.ts";
import type { AccessPolicySpec } from "../../proto/gen/omni/specs_pb.ts";
import { foldCase, identityOf } from "../../resources/auth/names.ts";
import {
  findRole,
  higherRole,
  lowerRole,
  type Role,
  satisfies,
} from "../../resources/auth/roles.ts";
import { compileGlob } from "../../lib/lang/glob.ts";

/** A user's permissions on one cluster. */
export interface ClusterGrant {
  readonly role: Role;
  /** The user's Kubernetes groups in the cluster, sorted. */
  readonly groups: readonly string[];
}

/** A user or a cluster. */
interface Subject {
  readonly name: string;
  readonly labels?: Readonly<Record<string, string>>;
}

type Test = (subject: Subject) => boolean;

/** A compiled rule. */
export interface Grant extends ClusterGrant {
  readonly hasUser: Test;
  readonly hasCluster: Test;
  /** A canonical text of the selected clusters, for comparison across policy versions. */
  readonly clusters: string;
}

interface Member {
  readonly name: string;
  readonly match: string;
  readonly labelSelectors?: readonly string[];
}

/**
 * The differences between user and cluster entries. User names ignore case and may be short names.
 */
const SIDES = {
  users: {
    groups: "usergroups",
    ways: "name, match, labelselectors",
    name: identityOf,
    pattern: foldCase,
  },
  clusters: { groups: "clustergroups", ways: "name, match", name: String, pattern: String },
} as const;

type Side = keyof typeof SIDES;

/** Starts an entry of a rule that names a group. */
export const GROUP_PREFIX = "group/";
const GRANTED_ROLES: readonly Role[] = ["None", "Reader", "Operator", "Admin"];

function compileMember(side: Side, member: Member, path: string, refuse: Refuse): Test {
  const { name, match, labelSelectors = [] } = member;
  if ([name, match, labelSelectors].filter(({ length }) => length > 0).length !== 1) {
    refuse(path, `must have exactly one of ${SIDES[side].ways}`);
  } else if (name !== "") {
    if (name.includes("*")) {
      refuse(path, 'must not contain "*": put patterns in the "match" field of a group', name);
    }
    const wanted = SIDES[side].name(name);
    return (subject) => subject.name === wanted;
  } else if (match !== "") {
    const matches = compileGlob(SIDES[side].pattern(match));
    if (matches !== undefined) return (subject) => matches(subject.name);
    refuse(`${path}.match`, "must be a pattern with *, ? and closed brackets as in [a-z]", match);
  } else {
    try {
      const terms = labelSelectors.flatMap((text) => parseSelector(text).terms);
      return ({ labels = {} }) => labelsMatch([{ terms }], labels);
    } catch {
      refuse(`${path}.labelselectors`, "must be terms such as a=b or !a", labelSelectors.join());
    }
  }
  return () => false;
}

function anyOf(tests: readonly Test[]): Test {
  return (subject) => tests.some((test) => test(subject));
}

/**
 * Compiles the user groups or cluster groups; returns a compiler for a rule's list of users or
 * clusters.
 */
function compileSide<S extends Side>(
  side: S,
  declared: Readonly<Record<string, Record<S, readonly Member[]>>>,
  refuse: Refuse,
): (entries: readonly string[], rulePath: string) => Test {
  const groups = new Map(
    Object.entries(declared).map(([name, group]) => {
      const path = `spec.${SIDES[side].groups}.${name}.${side}`;
      const tests = group[side].map((member, index) =>
        compileMember(side, member, `${path}[${index}]`, refuse)
      );
      return [GROUP_PREFIX + name, anyOf(tests)];
    }),
  );
  return (entries, rulePath) => {
    if (entries.length === 0) refuse(`${rulePath}.${side}`, "must not be empty");
    return anyOf(entries.flatMap((name, index) => {
      const path = `${rulePath}.${side}[${index}]`;
      if (name === "") refuse(path, "must not be empty");
      else if (!name.startsWith(GROUP_PREFIX)) {
        return compileMember(side, { name, match: "" }, path, refuse);
      } else if (!groups.has(name)) {
        refuse(path, `must name one of spec.${SIDES[side].groups}`, name);
      }
      return groups.get(name) ?? [];
    }));
  };
}

/** Compiles the rules of a policy. An invalid part grants nothing. */
export function compilePolicy(spec: AccessPolicySpec, refuse: Refuse = () => {}): Grant[] {
  const usersOf = compileSide("users", spec.userGroups, refuse);
  const clustersOf = compileSide("clusters", spec.clusterGroups, refuse);
  return spec.rules.map((rule, index) => {
    const path = `spec.rules[${index}]`;
    const role = GRANTED_ROLES.find((each) => each === findRole(rule.role || "None"));
    if (role === undefined) {
      refuse(`${path}.role`, `must be one of ${GRANTED_ROLES.join(", ")}`, rule.role);
    }
    // A group is sent in an HTTP header, which loses leading and trailing spaces.
    const groups = (rule.kubernetes?.impersonate?.groups ?? []).filter((group) => {
      const isPlain = /^[ -~]+$/.test(group) && group === group.trim();
      if (!isPlain) {
        refuse(`${path}.kubernetes.impersonate.groups`, "must be names in printable ASCII", group);
      }
      return isPlain;
    });
    return {
      role: role ?? "None",
      groups,
      hasUser: usersOf(rule.users, path),
      hasCluster: clustersOf(rule.clusters, path),
      clusters: JSON.stringify(
        rule.clusters.map((name) =>
          name.startsWith(GROUP_PREFIX) ? spec.clusterGroups[name.slice(GROUP_PREFIX.length)] : name
        ),
      ),
    };
  });
}

/** Combines the grants of one user on a cluster. */
export function combineGrants(grants: readonly Grant[], cluster: string): ClusterGrant {
  const given = grants.filter(({ hasCluster }) => hasCluster({ name: cluster }));
  return {
    role: given.map(({ role }) => role).reduce(higherRole, "None"),
    groups: [...new Set(given.flatMap(({ groups }) => groups))].toSorted(),
  };
}

/** Combines an account's own role with the grants of the policy, capped by `keyRole`. */
export function withOwnRole(
  own: Role,
  granted: ClusterGrant,
  keyRole: Role = "Admin",
): ClusterGrant {
  const role = higherRole(own, lowerRole(granted.role, keyRole));
  // A Kubernetes group may grant any permission, so a read-only key gets no groups.
  const groups = new Set(satisfies(keyRole, "Operator") ? granted.groups : []);
  if (satisfies(role, "Operator")) groups.add("system:masters");
  return { role, groups: [...groups].toSorted() };
}

/** Validates a policy and runs its embedded tests. */
export function checkPolicy(spec: AccessPolicySpec, refuse: Refuse): void {
  const grants = compilePolicy(spec, refuse);
  spec.tests.forEach(({ name, user, cluster, expected }, index) => {
    const path = `spec.tests[${index}] (${JSON.stringify(name)})`;
    if (!user?.name || !cluster?.name) return refuse(path, "must have user.name and cluster.name");
    const subject = { name: identityOf(user.name), labels: user.labels };
    const { role, groups } = combineGrants(
      grants.filter(({ hasUser }) => hasUser(subject)),
      cluster.name,
    );
    if (expected?.role && findRole(expected.role) !== role) {
      refuse(path, `fails: it expects the role ${expected.role}, the rules give ${role}`);
    }
    const listed = expected?.kubernetes?.impersonate?.groups ?? groups;
    const [wanted, given] = [[...new Set(listed)].toSorted(), groups].map((each) =>
      JSON.stringify(each)
    );
    if (wanted !== given) {
      refuse(path, `fails: it expects the groups ${wanted}, the rules give ${given}`);
    }
  });
}
