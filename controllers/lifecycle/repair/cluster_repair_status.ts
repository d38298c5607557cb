// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The auto-repair controller: reboots and replaces unhealthy machines in clusters with a repair
 * rule.
 *
 * @module
 */

import { momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { group, unread } from "../../../lib/cosi/inputs.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { NodePort } from "../../clusters/allocation/node_port.ts";
import { gatherRepairFacts, REPAIR_INPUTS } from "./repair_facts.ts";
import { planRepair, type RepairAction } from "./repair_plan.ts";
import { type FinalCheckPorts, UNCHECKED } from "../../rollout/disruption/final_check.ts";

/** The dependencies of auto-repair. */
export interface RepairPorts {
  readonly talos: Pick<TalosApi, "reboot"> & FinalCheckPorts["talos"];
  readonly kubernetes: FinalCheckPorts["kubernetes"];
  readonly nodes: Pick<NodePort, "edit" | "keep">;
  readonly clock: Clock;
}

export function clusterRepairStatusController(ports: RepairPorts): Controller {
  const { talos, nodes, clock } = ports;
  return defineController({
    name: "repair.ClusterRepairStatusController",
    primary: ClusterMaintenance,
    inputs: { cluster: unread(group(REPAIR_INPUTS)) },
    output: ClusterRepairStatus,
    gather: async (maintenance, reader, { signal }) => ({
      found: maintenance.spec.repair &&
        await gatherRepairFacts(maintenance, reader, { ports, signal }),
      ...momentOf(clock),
    }),
    plan: ({ spec }, { found, nowMs, listening }) =>
      found === undefined
        ? { kind: "destroy", reason: "the cluster has no rule of repair" }
        : planRepair(spec, { ...found, nowMs, listening }),
    act: async (_maintenance, action: RepairAction, { facts, signal }) => {
      if (action.kind === "reboot") {
        const { target, isPowerCycle = false } = action;
        const { check = UNCHECKED } = facts.found?.members.find(({ id }) =>
          id === target.machineId
        ) ?? {};
        return await talos.reboot(await check.clear(target, signal), { signal, isPowerCycle });
      }
      const { [ANNOTATION_REPLACE]: successor = "", ...others } = action.node.metadata.annotations;
      // Only a user names a successor, and auto-repair never overrides that.
      if (successor !== "") return;
      if (action.kind === "keep") return await nodes.keep(action.node);
      await nodes.edit(action.node, { annotations: { ...others, [ANNOTATION_REPLACE]: "" } });
    },
  });
}
