// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects the clusters, machines and resources that one command has named, planned or written, so
 * that `--wait` knows which clusters to follow. The collection belongs to the command's options, and
 * its connections carry it.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";

/** Clusters and git sources by name, machines by UUID, and other resources. */
export class Subjects {
  readonly clusters = new Set<string>();
  readonly machines = new Set<string>();
  readonly sources = new Set<string>();
  /** The command has followed these itself. */
  readonly stagedUpgrades = new Set<string>();
  readonly resources = new Map<string, Ref>();
  /** The workloads whose downtime the user accepts; absent if the command cannot pass that on. */
  accepted: string[] | undefined;

  /** Adds a resource whose cluster is looked up later. */
  addResource({ namespace, type, id }: Ref): void {
    this.resources.set(`${type}/${id}`, { namespace, type, id });
  }

  /** Adds the cluster or the machine of a resource that the command may delete. */
  addLabels(labels: Readonly<Record<string, string>> = {}): void {
    this.clusters.add(labels[LABEL_CLUSTER] ?? "");
    if (LABEL_MACHINE in labels) this.machines.add(labels[LABEL_MACHINE] ?? "");
  }

  /** Adds the resources of a plan, and the machines that it changes. */
  addPlan(plan: ChangePlan): ChangePlan {
    const { effects = [], actions = [] } = plan.preview ?? {};
    for (const { ref } of [...plan.resources, ...actions]) if (ref) this.addResource(ref);
    for (const { machines } of [...effects, ...actions]) {
      for (const id of machines) this.machines.add(id);
    }
    return plan;
  }
}

/** The options of a command with `--wait`, or one of its connections. */
export interface WithSubjects {
  readonly subjects?: Subjects | undefined;
}

/** The collection of the running command. That of a command without `--wait` is discarded. */
export function subjectsOf(owner: WithSubjects | State | Channel): Subjects {
  return ("subjects" in owner ? owner.subjects : undefined) ?? new Subjects();
}
