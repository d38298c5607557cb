// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates requests to reboot, drain and wipe. @module */

import { DisruptionPurpose as Purpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachine } from "../cluster/cluster_machine.ts";
import { defineRules, onWrite, requireMachineId } from "../rules.ts";
import { DisruptionRequest } from "./disruption.ts";

/** Rules of a DisruptionRequest. */
export const disruptionRequestRules = defineRules({
  type: DisruptionRequest,
  form: [
    requireMachineId(),
    onWrite(({ spec: { purpose, ticket, dataDisks } }, refuse) => {
      if (![Purpose.REBOOT, Purpose.DRAIN, Purpose.REMOVAL].includes(purpose)) {
        refuse("spec.purpose", "must be REBOOT, DRAIN or REMOVAL", Purpose[purpose] ?? "");
      }
      if (!/^[\w-]{1,64}$/.test(ticket)) {
        refuse("spec.ticket", "must be 1 to 64 letters, digits or hyphens", ticket.slice(0, 80));
      }
      if (dataDisks.length > 0 && purpose !== Purpose.REMOVAL) {
        refuse("spec.dataDisks", "is allowed only with the purpose REMOVAL");
      }
    }),
  ],
  meaning: [
    onWrite(({ metadata: { id } }, refuse, context) => {
      if (context.find(ClusterMachine, id) !== undefined) return;
      refuse("metadata.id", "must be the UUID of a machine in a cluster", id);
    }),
  ],
});
