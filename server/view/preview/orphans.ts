// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts what a deleted cluster leaves under its name, and what a new one would inherit. @module */

import { findPolicy, readOrphans } from "../../../access/accounts/orphans.ts";
import { describeDeletion, splitAtDeletion } from "../../../access/policy/named_rules.ts";
import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { secretNameOf } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";
import { isAborted, leftoversOf, splitSecrets } from "../../orphans/cleanup.ts";
import { findInheritance, restorableUuidsOf } from "../../orphans/inheritance.ts";
import { changesToTypes, counted, derive, type Effect, type PreviewContext } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";
import { ORPHANED_ACCESS_ID, OrphanedAccess } from "../../../resources/auth/orphaned_access.ts";

function readsPolicy({ filteredView }: PreviewContext): boolean {
  return filteredView.look(refOf(AccessPolicy, ACCESS_POLICY_ID)) !== "hidden";
}

function describeRules(context: PreviewContext, cluster: string): string[] {
  const policy = findPolicy(context.before);
  if (readsPolicy(context)) return describeDeletion(policy, "clusters", cluster);
  const { removed } = splitAtDeletion(policy, "clusters", cluster);
  return removed.length === 0
    ? []
    : [`Removes ${counted(removed, "membership")} from the access policy.`];
}

function describeSecrets({ before }: PreviewContext, cluster: string): string[] {
  const { removed, kept } = splitSecrets(before, cluster);
  const named = (secrets: readonly Metadata[]): string =>
    `${counted(secrets, "secret")}: ${secrets.map(secretNameOf).join(", ")}`;
  return [
    ...removed.length === 0 ? [] : [`Deletes ${named(removed)}.`],
    ...kept.length === 0 ? [] : [`While its backups can be restored, keeps ${named(kept)}.`],
  ];
}

/** The clusters that the changes delete, also those that they create again. */
function deletedClusters(context: PreviewContext): string[] {
  return changesToTypes(context, Cluster).flatMap(({ ref, draft }) => {
    const stored = context.before.peek(ref)?.metadata;
    return draft || stored === undefined || isAborted(context.before, stored) ? [] : ref.id;
  });
}

/** Names the memberships and secrets of each cluster that the changes delete. */
export function predictLeftovers(context: PreviewContext): Effect[] {
  return deletedClusters(context).flatMap((name) =>
    [...describeRules(context, name), ...describeSecrets(context, name)]
      .map((text) => ({ ref: refOf(Cluster, name), text, weight: Weight.NOTHING }))
  );
}

/** A cluster that is restored from the backups of its name is the same cluster, and has no risk. */
export function predictInheritance(context: PreviewContext): Promise<PredictedRisk[]> {
  const { before, after, nowMs } = context;
  const deleted = deletedClusters(context);
  if (deleted.length > 0) {
    const clusters = deleted.map((name) => leftoversOf(before, name, nowMs))
      .concat(readOrphans(before).clusters);
    derive(after, OrphanedAccess, ORPHANED_ACCESS_ID, { spec: { clusters } });
  }
  return Promise.resolve(
    changesToTypes(context, Cluster).flatMap(({ ref, index, draft }) => {
      if (draft === undefined || before.peek(ref) && !deleted.includes(ref.id)) return [];
      const restored = draft.metadata.annotations[ANNOTATION_RESTORE_FROM] ?? "";
      if (restorableUuidsOf(before, ref.id).includes(restored)) return [];
      const risk = findInheritance(after, ref.id, { nowMs, isAdmin: readsPolicy(context) });
      return risk ? { risk, machines: [], cluster: ref.id, change: index } : [];
    }),
  );
}
