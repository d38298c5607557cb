// SPDX-License-Identifier: AGPL-3.0-or-later

/** Switches machines off. @module */

import { CodedError } from "../../base/errors.ts";
import type { ManagementHandlers } from "../api/management.ts";
import type { TalosProxy } from "../proxy/talos/proxy.ts";

/** The handlers of MachinePowerOff and MachinePowerOn. */
export function powerHandlers(proxy: Pick<TalosProxy, "tell">): ManagementHandlers {
  return {
    machinePowerOff: async ({ machineId }, call) => {
      // Never with `force`: that skips the drain, which is for the caller to decide.
      await proxy.tell(call, machineId, "/machine.MachineService/Shutdown", new Uint8Array());
      return {};
    },
    machinePowerOn: ({ machineId }) => {
      throw new CodedError(
        "failedPrecondition",
        `Cannot power on machine "${machineId}": the server has no access to its power; ` +
          "switch it on by hand, by its BMC or in its hypervisor, and it joins by itself",
      );
    },
  };
}
