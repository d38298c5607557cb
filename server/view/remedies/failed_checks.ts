// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a workload or a health check that fails on a changed machine for a cause of its own. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { FIX_HEALTH_CHECK } from "../../../resources/reasons/advice.ts";
import { manualRemedy, NO_LOSS, type Remedy } from "../../../resources/reasons/remedy.ts";
import type { Row } from "../fleet/row.ts";
import { namesOf, type Situation } from "./situation.ts";

/** Lists repairs for the failures that prove nothing about the change, or for all if none is left to undo. */
export function fixFailedChecks({ reader, machines }: Situation, isUndone = false): Remedy[] {
  const failing = (...checks: readonly string[]): Row[] =>
    machines.filter(({ id }) => {
      const { phase, failedChecks = [] } = peekResource(reader, MachineObservation, id)?.spec ?? {};
      // Only in the health gate is a change to blame for a health check.
      const isUncertain = (check: string) => check === "health-checks" && phase !== Phase.FAILED;
      return failedChecks.some(({ check, item, isInconclusive }) =>
        checks.includes(check) && item && (isInconclusive || isUndone || isUncertain(check))
      );
    });
  const [withPods, withChecks] = [failing("pods", "daemon-sets"), failing("health-checks")];
  const fixPod = `Fix the error of the pod that is not ready on ${namesOf(...withPods)}.`;
  const fixCheck = FIX_HEALTH_CHECK.description;
  return [
    ...withPods.length > 0 ? [manualRemedy(fixPod, "fixWorkload", NO_LOSS, withPods)] : [],
    ...withChecks.length > 0 ? [manualRemedy(fixCheck, "fixHealthCheck", NO_LOSS, withChecks)] : [],
  ];
}
