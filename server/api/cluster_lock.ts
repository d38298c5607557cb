// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Maintains the annotation that keeps a template sync from removing a cluster's lock.
 *
 * If a template lacks the lock, `omnictl cluster template sync` sends the Cluster without
 * it, as `omnictl cluster unlock` does. But a sync replaces all annotations, and an unlock keeps the
 * others. The server therefore stores a guard annotation beside the lock, and the rules of a Cluster
 * refuse a write that removes both. The guard has the prefix `omni.sidero.dev/`, because `omnictl`
 * refuses that prefix in templates and omits it from exports.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  ANNOTATION_CLUSTER_LOCK_GUARD as GUARD,
  ANNOTATION_CLUSTER_LOCKED as LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY as BY_APPLY,
  ANNOTATION_FROM_TEMPLATE as FROM_TEMPLATE,
} from "../../resources/labels.ts";

/** A Cluster's annotations, with the guard if the Cluster needs one. */
export function guardedAnnotations({ annotations }: Metadata): Record<string, string> {
  const others: Record<string, string> = { ...annotations };
  delete others[GUARD];
  // Other clusters need no guard: a sync adds FROM_TEMPLATE, so it differs from an unlock.
  if (!(LOCKED in others)) delete others[BY_APPLY];
  else if (FROM_TEMPLATE in others) others[GUARD] = "";
  return others;
}

/** Adds the guard to the draft of a locked Cluster, and removes it from an unlocked Cluster. */
export function withLockGuard(draft: ResourceDraft): ResourceDraft {
  const { metadata, protoSpec, yamlSpec } = draft;
  if (metadata.type !== Cluster.type) return draft;
  return {
    metadata: { ...metadata, annotations: guardedAnnotations(metadata) },
    protoSpec,
    yamlSpec,
  };
}
