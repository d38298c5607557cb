// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets a dry run plan the changes that a cluster accepts only after its adoption. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { type Ref, refOf } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { isImporting, REMOVED_BY_UNLOCK } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCK_GUARD, LABEL_CLUSTER } from "../../resources/labels.ts";
import { createOverlay, type Overlay } from "./overlay.ts";

function unlocked({ metadata, protoSpec, yamlSpec }: ResourceDraft): RawResource {
  const annotations = { ...metadata.annotations };
  for (const key of [...REMOVED_BY_UNLOCK, ANNOTATION_CLUSTER_LOCK_GUARD]) delete annotations[key];
  return new RawResource({ ...metadata, annotations }, protoSpec, yamlSpec);
}

/** The state after the adoption of these clusters has finished. */
export function afterAdoption(state: StateView, clusters: Iterable<string>): Overlay {
  const later = createOverlay(state);
  for (const name of clusters) {
    const cluster = state.peek(refOf(Cluster, name));
    if (cluster !== undefined) later.put(unlocked(cluster));
  }
  return later;
}

/**
 * Checks an invalid write again, as if its cluster's adoption had finished.
 *
 * @param passed Receives the clusters for which that has made a difference.
 */
export function withoutAdoptionLocks(
  policyOf: (state: StateView) => AccessPolicy,
  state: StateView,
  passed: Set<string>,
): AccessPolicy {
  const policy = policyOf(state);
  return {
    ...policy,
    check(verb, target, caller, draft) {
      try {
        policy.check(verb, target, caller, draft);
      } catch (error) {
        if (codeOf(error) !== "invalidArgument" || !("id" in target)) throw error;
        const { id, labels } = (draft ?? state.peek(target as Ref))?.metadata ?? {};
        const isCluster = target.type === Cluster.type;
        const name = (isCluster ? id : labels?.[LABEL_CLUSTER] ?? id) ?? "";
        const cluster = state.peek(refOf(Cluster, name));
        const endsAdoption = isCluster && !isImporting(draft?.metadata);
        if (!isImporting(cluster?.metadata) || endsAdoption) throw error;
        const later = afterAdoption(state, [name]);
        policyOf(later).check(verb, target, caller, draft && isCluster ? unlocked(draft) : draft);
        passed.add(name);
      }
    },
  };
}
