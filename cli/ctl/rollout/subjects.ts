// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects what the running command has named, planned or written, so that `--wait` knows which
 * clusters to follow. A process runs one command at a time.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";

/** Clusters and git sources by name, machines by UUID, and other resources. */
export const subjects = {
  clusters: new Set<string>(),
  machines: new Set<string>(),
  sources: new Set<string>(),
  /** The command has followed these itself. */
  stagedUpgrades: new Set<string>(),
  resources: new Map<string, Ref>(),
} as const;

/** Adds a resource whose cluster is looked up later. */
export function noteResource({ namespace, type, id }: Ref): void {
  subjects.resources.set(`${type}/${id}`, { namespace, type, id });
}

/** Adds the cluster or the machine of a resource that the command may delete. */
export function noteLabels(labels: Readonly<Record<string, string>> = {}): void {
  subjects.clusters.add(labels[LABEL_CLUSTER] ?? "");
  if (LABEL_MACHINE in labels) subjects.machines.add(labels[LABEL_MACHINE] ?? "");
}

/** Adds the resources of a plan, and the machines that it changes. */
export function notePlan(plan: ChangePlan): ChangePlan {
  const { effects = [], actions = [] } = plan.preview ?? {};
  for (const { ref } of [...plan.resources, ...actions]) if (ref) noteResource(ref);
  for (const { machines } of [...effects, ...actions]) {
    for (const id of machines) subjects.machines.add(id);
  }
  return plan;
}

/** Starts the collection. */
export function forgetSubjects(): void {
  for (const collection of Object.values(subjects)) collection.clear();
}
