// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates requests to reboot, drain and wipe. @module */

import { DisruptionPurpose as Purpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachine } from "../cluster/cluster_machine.ts";
import { defineRules, onWrite, requireMachineId } from "../rules.ts";
import { DisruptionRequest } from "./disruption.ts";
import { outOfServiceOf, reasonProblem } from "./out_of_service.ts";
import { ctl } from "../../lib/base/shell.ts";

/** Rules of a DisruptionRequest. */
export const disruptionRequestRules = defineRules({
  type: DisruptionRequest,
  form: [
    requireMachineId(),
    onWrite(({ spec: { purpose, ticket, dataDisks, outOfService } }, refuse) => {
      if (![Purpose.REBOOT, Purpose.DRAIN, Purpose.REMOVAL].includes(purpose)) {
        refuse("spec.purpose", "must be REBOOT, DRAIN or REMOVAL", Purpose[purpose] ?? "");
      }
      if (!/^[\w-]{1,64}$/.test(ticket)) {
        refuse("spec.ticket", "must be 1 to 64 letters, digits or hyphens", ticket.slice(0, 80));
      }
      if (dataDisks.length > 0 && purpose !== Purpose.REMOVAL && outOfService === undefined) {
        refuse(
          "spec.dataDisks",
          "is allowed only with the purpose REMOVAL, or beside spec.outOfService",
        );
      }
      if (outOfService === undefined) return;
      if (purpose !== Purpose.DRAIN) {
        refuse("spec.outOfService", "is allowed only with the purpose DRAIN");
      }
      const problem = reasonProblem(outOfService.reason);
      if (problem !== undefined) refuse("spec.outOfService.reason", problem);
    }),
  ],
  meaning: [
    onWrite(({ metadata: { id } }, refuse, context) => {
      if (context.find(ClusterMachine, id) !== undefined) return;
      refuse("metadata.id", "must be the UUID of a machine in a cluster", id);
    }),
    onWrite(({ metadata: { id }, spec, stored }, refuse) => {
      if (outOfServiceOf(stored) === undefined || spec.outOfService !== undefined) return;
      const isEditOfSameRequest = spec.purpose === Purpose.DRAIN &&
        spec.ticket === stored?.spec.ticket;
      if (isEditOfSameRequest) return;
      const command = ctl("machine", "return-to-service", id);
      refuse(
        "the machine",
        `is out of service, which this request would end; run "${command}" first`,
      );
    }),
  ],
});
