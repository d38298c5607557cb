// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Removes the memberships and secrets of a deleted cluster, and records what stays under its name.
 *
 * Memberships go shortly after the cluster, because a member who deletes it needs the role until the
 * client has seen the end. Secrets stay as long as a backup can be restored, because the patches of
 * the restored cluster refer to them.
 *
 * @module
 */

import {
  changeOrphans,
  findOrphanedCluster,
  findPolicy,
  readOrphans,
  removeMemberships,
} from "../../access/accounts/orphans.ts";
import { findAccount } from "../../access/accounts/users.ts";
import { listMembers } from "../../access/policy/members.ts";
import { listNamed } from "../../access/policy/named_rules.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { instantMs, type Metadata } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { peekResource, removeResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterMoveSpec_Phase } from "../../proto/gen/batuta/move_pb.ts";
import {
  ORPHANED_ACCESS_ID,
  OrphanedAccess,
  type OrphanedCluster,
} from "../../resources/auth/orphaned_access.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../resources/cluster/handover.ts";
import {
  ConfigSecret,
  secretNameOf,
  SOPS_SECRET_PREFIX,
} from "../../resources/config/config_secret.ts";
import { managerOf } from "../../resources/git_sources/managed.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { listTokenScopes, orphanedSecretsOf, restorableUuidsOf, secretsOf } from "./inheritance.ts";
import { create } from "@bufbuild/protobuf";
import { OrphanedAccessSpec_ClusterSchema } from "../../proto/gen/batuta/account_pb.ts";

/** How long the members of a deleted cluster keep their role on its name. */
export const MEMBERSHIP_GRACE_MS = 30_000;

/** An aborted adoption or move leaves the name as it was, so that it can be repeated. */
export function isAborted(state: StateView, cluster: Metadata): boolean {
  return isImporting(cluster) ||
    peekResource(state, ClusterMove, cluster.id)?.spec.phase === ClusterMoveSpec_Phase.RECEIVING;
}

/** Divides a cluster's secrets at its deletion. A template sets those of its SOPS files again. */
export function splitSecrets(
  state: StateView,
  cluster: string,
): { readonly removed: Metadata[]; readonly kept: Metadata[] } {
  const isRestorable = restorableUuidsOf(state, cluster).length > 0;
  const { removed = [], kept = [] } = Object.groupBy(
    secretsOf(state, cluster),
    (secret) =>
      isRestorable && !secretNameOf(secret).startsWith(SOPS_SECRET_PREFIX) ? "kept" : "removed",
  );
  return { removed, kept };
}

function entryOf(secret: Metadata) {
  const { version, created } = secret;
  return { name: secretNameOf(secret), version, createdMs: instantMs(created) };
}

/** What a cluster leaves if it is deleted now. */
export function leftoversOf(state: StateView, name: string, nowMs: number): OrphanedCluster {
  const policy = findPolicy(state)?.spec;
  return create(OrphanedAccessSpec_ClusterSchema, {
    name,
    deletedMs: nowMs,
    wasInPolicy: listNamed(policy, "clusters").includes(name),
    members: listMembers(policy, name),
    secrets: splitSecrets(state, name).kept.map(entryOf),
  });
}

/** The last step of a cluster's deletion. Idempotent. */
export async function recordDeletion(
  state: State & StateView,
  cluster: Metadata,
  nowMs: number,
): Promise<void> {
  if (isAborted(state, cluster)) return;
  const { id: name } = cluster;
  const [left, { removed }] = [leftoversOf(state, name, nowMs), splitSecrets(state, name)];
  for (const { id } of removed) await removeResource(state, ConfigSecret, id);
  await changeOrphans(state, ({ clusters }) => ({
    clusters: [...clusters.filter((each) => each.name !== name), left],
  }));
}

/** Does nothing if the cluster of this name has been deleted again meanwhile. */
function replaceEntry(
  state: State & StateView,
  { name, deletedMs }: OrphanedCluster,
  change: (stored: OrphanedCluster) => OrphanedCluster | [],
): Promise<void> {
  return changeOrphans(state, ({ clusters }) => ({
    clusters: clusters.flatMap((each) =>
      each.name === name && each.deletedMs === deletedMs ? change(each) : each
    ),
  }));
}

async function removeMembers(state: State & StateView, left: OrphanedCluster): Promise<void> {
  await removeMemberships(state, "clusters", left.name, left.members);
  await replaceEntry(state, left, (stored) => ({ ...stored, members: [] }));
}

/** Removes what is due, and forgets a name that has nothing left or has a cluster again. */
export async function cleanUpOrphans(state: State & StateView, nowMs: number): Promise<void> {
  for (const left of readOrphans(state).clusters) {
    const { name, deletedMs, members, wasInPolicy } = left;
    const phaseNow = () => peekResource(state, Cluster, name)?.metadata.phase;
    const phase = phaseNow();
    if (phase === "tearingDown") continue;
    if (phase === undefined && Math.abs(nowMs - deletedMs) < MEMBERSHIP_GRACE_MS) continue;
    if (members.length > 0) await removeMembers(state, left);
    for (const { id } of deletedMs > 0 ? orphanedSecretsOf(state, name) : []) {
      const isNeeded = phaseNow() !== undefined || restorableUuidsOf(state, name).length > 0;
      if (!isNeeded) await removeResource(state, ConfigSecret, id);
    }
    const secrets = orphanedSecretsOf(state, name).map(secretNameOf);
    // A file with the policy may bring a removed rule back.
    const hasLeftovers = wasInPolicy || secrets.length > 0 ||
      listTokenScopes(state, nowMs).some(({ clusters }) => clusters.includes(name));
    if (phase === "running" || !hasLeftovers) await replaceEntry(state, left, () => []);
    else if (secrets.length < left.secrets.length) {
      await replaceEntry(state, left, (stored) => ({
        ...stored,
        secrets: stored.secrets.filter((each) => secrets.includes(each.name)),
      }));
    }
  }
}

/** Extends a policy to remove the memberships of a deleted cluster before its name is used again. */
export function withMembershipRemoval(
  policy: AccessPolicy,
  state: State & StateView,
): AccessPolicy {
  return {
    ...policy,
    prepare(verb, draft, caller) {
      const { metadata } = draft;
      const isNew = verb === "create" && metadata.type === Cluster.type && !state.peek(metadata);
      const left = isNew ? findOrphanedCluster(state, metadata.id) : undefined;
      if (!left?.members.length) return policy.prepare?.(verb, draft, caller);
      policy.check(verb, metadata, caller, draft);
      return removeMembers(state, left).then(() => policy.prepare?.(verb, draft, caller));
    },
  };
}

/**
 * Creates the record on a state that has none. Each name without an account or cluster may be that of
 * a deleted one, except for the accounts of a policy in git, which often names them in advance.
 */
export async function seedOrphans(state: State & StateView, nowMs: number): Promise<void> {
  if (peekResource(state, OrphanedAccess, ORPHANED_ACCESS_ID) !== undefined) return;
  const policy = findPolicy(state);
  const isInGit = policy !== undefined && managerOf(policy.metadata) !== undefined;
  const inPolicy = listNamed(policy?.spec, "clusters");
  const names = new Set([
    ...inPolicy,
    ...listTokenScopes(state, nowMs).flatMap(({ clusters }) => clusters),
    ...state.snapshot(ConfigSecret).flatMap(({ metadata }) => metadata.labels[LABEL_CLUSTER] ?? []),
  ]);
  await changeOrphans(state, () => ({
    accounts: isInGit
      ? []
      : listNamed(policy?.spec, "users").filter((name) => !findAccount(state, name)),
    clusters: [...names].filter((name) => !peekResource(state, Cluster, name)).map((name) => ({
      name,
      wasInPolicy: inPolicy.includes(name),
      secrets: secretsOf(state, name).map(entryOf),
    })),
  }));
}
