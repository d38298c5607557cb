// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports how many machines a MachineRequestSet is still waiting for, and the provider's error.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { many } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { LABEL_INFRA_PROVIDER_ID, LABEL_MACHINE_REQUEST_SET } from "../../../resources/labels.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequestSet,
  MachineRequestSetStatus,
} from "../../../resources/provider/machine_request.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";

const INPUTS = {
  statuses: many(ClusterMachineRequestStatus, LABEL_MACHINE_REQUEST_SET),
  machines: many(InfraMachineRegistration, LABEL_MACHINE_REQUEST_SET),
};

export function machineRequestSetStatusController(): Controller {
  return defineController({
    name: "provider.MachineRequestSetStatusController",
    primary: MachineRequestSet,
    inputs: INPUTS,
    output: MachineRequestSetStatus,
    keepsPrimary: false,
    plan: (
      { spec: { machineCount, providerId } },
      { statuses, machines },
    ): Plan<typeof MachineRequestSetStatus> => {
      const written = {
        kind: "write",
        spec: {},
        labels: { [LABEL_INFRA_PROVIDER_ID]: providerId },
      } as const;
      if (machines.length >= machineCount) return written;
      const error = statuses.find(({ spec }) => spec.error !== "")?.spec.error;
      const waiting = ProviderReason.WaitingForProvisionedMachines(
        machines.length,
        machineCount,
        providerId,
        error ?? "",
      );
      return { ...written, waiting };
    },
  });
}
