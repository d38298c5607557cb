// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says who gains or loses which right by a change of the access policy. @module */

import { listAccounts } from "../../../access/accounts/users.ts";
import { listNamed } from "../../../access/policy/named_rules.ts";
import {
  type ClusterGrant,
  combineGrants,
  compilePolicy,
  type Grant,
  withOwnRole,
} from "../../../access/policy/policy.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Identity } from "../../../resources/auth/accounts.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { changesToTypes, type Effect, type PreviewContext } from "./context.ts";

const MAX_NAMES = 20;

/** The differences between two grants, each as a verb and its object. */
function describeChange(was: ClusterGrant, is: ClusterGrant): string[] {
  const groups = (verb: string, own: ClusterGrant, other: ClusterGrant): string[] =>
    own.groups.filter((group) => !other.groups.includes(group))
      .map((group) => `${verb} the Kubernetes group ${group}`);
  const role = satisfies(is.role, was.role)
    ? `Grants the role ${is.role}${was.role === "None" ? "" : `, in place of ${was.role},`}`
    : `Revokes the role ${was.role}${is.role === "None" ? "" : `, leaving ${is.role},`}`;
  return [
    ...was.role === is.role ? [] : [role],
    ...groups("Grants", is, was),
    ...groups("Revokes", was, is),
  ];
}

/** The effects of a new, changed or deleted policy on the accounts and clusters that exist. */
export async function predictAccess(context: PreviewContext): Promise<Effect[]> {
  const { before, after, filteredView } = context;
  const ref = refOf(AccessPolicy, ACCESS_POLICY_ID);
  if (changesToTypes(context, AccessPolicy).length === 0) return [];
  const [was, is] = [before, after].map((state) => {
    const policy = peekResource(state, AccessPolicy, ACCESS_POLICY_ID);
    return policy?.metadata.phase === "running" ? policy.spec : undefined;
  });
  const [oldGrants, newGrants] = [was ? compilePolicy(was) : [], is ? compilePolicy(is) : []];
  const clusters = after.snapshot(Cluster).map(({ metadata }) => metadata.id);
  const accounts = listAccounts(before)
    .filter(({ identity }) => filteredView.look(refOf(Identity, identity)) !== "hidden");
  const affected = new Map<string, string[]>();
  for (const { identity, labels, role } of accounts) {
    await context.pause();
    const own = (all: readonly Grant[]) =>
      all.filter(({ hasUser }) => hasUser({ name: identity, labels }));
    const [had, has] = [own(oldGrants), own(newGrants)];
    if (had.length + has.length === 0) continue;
    const changes = clusters.flatMap((cluster) => {
      const [from, to] = [had, has].map((all) => withOwnRole(role, combineGrants(all, cluster)));
      return from && to ? describeChange(from, to).map((text) => ({ text, cluster })) : [];
    });
    for (const [text, all] of Map.groupBy(changes, ({ text }) => text)) {
      const where = listedNames(all.map(({ cluster }) => cluster), MAX_NAMES);
      affected.getOrInsert(`${text} on ${where}`, []).push(nameOf(identity));
    }
  }
  const added = (side: "users" | "clusters", exists: (name: string) => boolean): string[] => {
    const known = new Set(listNamed(was, side));
    return listNamed(is, side).filter((name) => !known.has(name) && !exists(name));
  };
  const hasAccount = (name: string) => filteredView.look(refOf(Identity, name)) !== "missing";
  return [
    ...[...affected].map(([change, names]) => ({
      ref,
      text: `${change}: ${listedNames(names, MAX_NAMES)}.`,
      weight: Weight.NOTHING,
    })),
    ...added("users", hasAccount).map((name) => ({
      ref,
      text: `Names ${nameOf(name)}, who has no account yet.`,
      weight: Weight.NOTHING,
    })),
    ...added("clusters", (name) => clusters.includes(name)).map((name) => ({
      ref,
      text: `The access policy names the cluster "${name}", which does not exist.`,
    })),
  ];
}
