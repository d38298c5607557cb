// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates the MachineRequestSet of a machine set whose machine class provisions machines through a
 * provider.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  lookup,
  many,
  named,
  one,
  parent,
  quiet,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import {
  MachineRequest,
  MachineRequestSet,
  MAX_REQUESTS,
} from "../../../resources/provider/machine_request.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { membershipLabels } from "../../machines/inventory/provider_labels.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

const INPUTS = {
  classes: unread(every(MachineClass)),
  machineClass: named(MachineClass, (set: Resource<typeof MachineSet>) => allocationOf(set)?.name),
  cluster: parent(Cluster, LABEL_CLUSTER),
  allocation: one(MachineSetAllocation),
  current: quiet(one(MachineRequestSet)),
  parts: lookup(MachineSetNode, MachineRequest),
  requests: unread(many(MachineRequest, LABEL_MACHINE_REQUEST_SET)),
};

interface OrderFacts extends FactsOf<typeof INPUTS> {
  /** Whether a MachineRequestSet that is no longer needed still has machines. */
  readonly hasMachines: boolean;
}

export function machineRequestSetController(): Controller {
  return defineController({
    name: "provider.MachineRequestSetController",
    primary: MachineSet,
    inputs: INPUTS,
    output: MachineRequestSet,
    plansTeardown: true,
    gather: async ({ metadata: { id, phase } }, reader, { inputs: { current, machineClass } }) => {
      const isWanted = phase === "running" && machineClass?.spec.autoProvision !== undefined;
      if (isWanted || !current?.metadata.owner) return { hasMachines: false };
      const type = phase === "running" ? MachineRequest : MachineSetNode;
      return {
        hasMachines: (await reader.list(type, { labels: { [LABEL_MACHINE_SET]: id } })).length > 0,
      };
    },
    plan: planMachineRequestSet,
  });
}

function planMachineRequestSet(
  set: Resource<typeof MachineSet>,
  { machineClass, cluster, allocation, current, hasMachines }: OrderFacts,
): Plan<typeof MachineRequestSet> {
  const order = machineClass?.spec.autoProvision;
  const labels = { ...membershipLabels(set.metadata.labels), [LABEL_MACHINE_SET]: set.metadata.id };
  const isLeaving = set.metadata.phase !== "running";
  if (order === undefined || isLeaving) {
    if (current === undefined || !hasMachines) {
      return { kind: "destroy", reason: "no provider makes the set's machines" };
    }
    // Each machine is deprovisioned when the machine set releases it, in the machine set's order.
    const written = { kind: "write", labels, spec: { ...current.spec, machineCount: 0 } } as const;
    return isLeaving
      ? {
        ...written,
        waiting: ProviderReason.WaitingToDeprovision("the machine set's machines"),
        retryAfterMs: 2_000,
      }
      : written;
  }
  if (cluster === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster to be created"));
  }
  const wanted = Math.min(allocation?.spec.wanted ?? 0, MAX_REQUESTS);
  const machineCount = cluster.metadata.phase === "running" ? wanted : 0;
  const lock = findHold({ cluster: cluster.metadata }, "modify")?.blocker;
  if (lock !== undefined && machineCount !== current?.spec.machineCount) return wait(lock);
  const { $typeName: _, ...fields } = order;
  return {
    kind: "write",
    labels,
    spec: { ...fields, machineCount, talosVersion: cluster.spec.talosVersion },
  };
}
