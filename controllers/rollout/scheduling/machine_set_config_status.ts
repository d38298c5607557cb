// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the effective update strategy of a machine set, and whether updates are allowed now.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one, parent } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import {
  MachineSetConfigStatus,
  MachineSetSlots,
} from "../../../resources/cluster/machine_set_statuses.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

const INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  slots: one(MachineSetSlots),
};

/** The inputs of the status, besides the machine set. */
export type SetConfigFacts = FactsOf<typeof INPUTS>;

export function machineSetConfigStatusController(): Controller {
  return defineController({
    name: "rollout.MachineSetConfigStatusController",
    primary: MachineSet,
    inputs: INPUTS,
    output: MachineSetConfigStatus,
    keepsPrimary: false,
    plan: planMachineSetConfigStatus,
  });
}

/** Derives the status. */
export function planMachineSetConfigStatus(
  { metadata, spec }: Resource<typeof MachineSet>,
  { cluster, slots }: SetConfigFacts,
): Plan<typeof MachineSetConfigStatus> {
  const isLocked = findHold({ cluster: cluster?.metadata }, "modify") !== undefined;
  // Control planes are always updated one at a time.
  const strategy = isControlPlane(metadata)
    ? { updateStrategy: Strategy.Rolling, updateStrategyConfig: { rolling: { maxParallelism: 1 } } }
    : {
      updateStrategy: spec.updateStrategy,
      ...(spec.updateStrategyConfig === undefined
        ? {}
        : { updateStrategyConfig: spec.updateStrategyConfig }),
    };
  return {
    kind: "write",
    labels: metadata.labels,
    spec: {
      ...strategy,
      configUpdatesAllowed: !isLocked && (slots?.spec.reason ?? "") === "",
      // A control plane leaves etcd before it is reset.
      shouldResetGraceful: isControlPlane(metadata),
    },
  };
}
