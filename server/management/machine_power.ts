// SPDX-License-Identifier: AGPL-3.0-or-later

/** Switches machines off and on. @module */

import type { StateCore } from "../../cosi/state/core.ts";
import { peekResource } from "../../cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { InfraMachineConfig } from "../../resources/provider/infra_machine_config.ts";
import type { Gate } from "../api/gate.ts";
import type { ManagementHandlers } from "../api/management.ts";
import { switchOn } from "../providers/power.ts";
import type { TalosProxy } from "../proxy/talos/proxy.ts";

/** The handlers of MachinePowerOff and MachinePowerOn. */
export function powerHandlers(
  proxy: Pick<TalosProxy, "tell">,
  gate: Gate,
  state: StateCore,
): ManagementHandlers {
  return {
    machinePowerOff: async ({ machineId }, call) => {
      // Never with `force`: that skips the drain, which is for the caller to decide.
      await proxy.tell(call, machineId, "/machine.MachineService/Shutdown", new Uint8Array());
      return {};
    },
    machinePowerOn: async ({ machineId }, call) => {
      const [id, principal] = [machineId.trim().toLowerCase(), gate.principalOf(call)];
      const cluster = peekResource(state, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER];
      gate.require(principal, "Operator", cluster);
      await switchOn(state, id);
      gate.audit(call, principal, {
        type: "update",
        resourceType: InfraMachineConfig.type,
        resourceId: id,
        cluster,
        details: { machine: { power: "on" } },
      });
      return {};
    },
  };
}
