// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the OrphanedAccess, and removes the memberships of deleted accounts and clusters. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import {
  peekResource,
  putResource,
  replaceResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import {
  type OrphanedAccessSpec,
  OrphanedAccessSpecSchema,
} from "../../proto/gen/batuta/account_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import {
  ORPHANED_ACCESS_ID,
  OrphanedAccess,
  type OrphanedCluster,
} from "../../resources/auth/orphaned_access.ts";
import { membershipOf } from "../policy/members.ts";
import { type Side, splitAtDeletion, withoutRules } from "../policy/named_rules.ts";

const oneAtATime = createKeyedLock<State & StateView>();

/** The access policy, if the server has one. */
export function findPolicy(state: StateView): Resource<typeof AccessPolicy> | undefined {
  const policy = peekResource(state, AccessPolicy, ACCESS_POLICY_ID);
  return policy?.metadata.phase === "running" ? policy : undefined;
}

/** What deleted accounts and clusters have left. */
export function readOrphans(state: StateView): OrphanedAccessSpec {
  return peekResource(state, OrphanedAccess, ORPHANED_ACCESS_ID)?.spec ??
    create(OrphanedAccessSpecSchema);
}

/** What the deleted cluster of this name has left. */
export function findOrphanedCluster(state: StateView, name: string): OrphanedCluster | undefined {
  return readOrphans(state).clusters.find((each) => each.name === name);
}

/** Replaces the fields that `change` returns. */
export function changeOrphans(
  state: State & StateView,
  change: (stored: OrphanedAccessSpec) => MessageInitShape<typeof OrphanedAccessSpecSchema>,
): Promise<void> {
  return oneAtATime(state, () => {
    const stored = readOrphans(state);
    const { accounts = stored.accounts, clusters = stored.clusters } = change(stored);
    const spec = { accounts, clusters };
    return putResource(state, OrphanedAccess, { id: ORPHANED_ACCESS_ID, spec });
  });
}

/** Removes the memberships of an account or a cluster; with `members`, only those of these accounts. */
export function removeMemberships(
  state: State & StateView,
  side: Side,
  name: string,
  members?: readonly string[],
): Promise<void> {
  return retryOnConflict(async () => {
    const policy = findPolicy(state);
    const removed = splitAtDeletion(policy, side, name).removed
      .filter((rule) => members?.includes(membershipOf(rule)?.identity ?? "") ?? true);
    if (policy === undefined || removed.length === 0) return;
    const { labels, annotations } = policy.metadata;
    const spec = withoutRules(policy.spec, removed);
    await replaceResource(state, AccessPolicy, policy, { spec, labels, annotations });
  });
}
