// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a machine that has come back with another host name. @module */

import { findRename } from "../../../controllers/rollout/observer/verdict.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { ONE_REBOOT } from "../../../resources/reasons/losses.ts";
import { commandRemedy, type Remedy } from "../../../resources/reasons/remedy.ts";
import { MAX_COMMANDS, type Situation } from "./situation.ts";

/** A host name in the configuration overrides that of DHCP, and declares the name as intended. */
export function pinHostname({ reader, machines }: Situation): Remedy[] {
  return machines.slice(0, MAX_COMMANDS).flatMap((machine) => {
    const rename = findRename(peekResource(reader, MachineObservation, machine.id)?.spec);
    if (rename === undefined) return [];
    const { before, now } = rename;
    return [
      commandRemedy(
        `Give the machine its former name "${before}".`,
        ["machine", "set", machine.id, "--hostname", before],
        ONE_REBOOT,
        [machine],
      ),
      commandRemedy(
        `Keep the name "${now}".`,
        ["machine", "set", machine.id, "--hostname", now],
        { loss: "disk", loses: `the local volumes that are bound to "${before}"` },
        [machine],
      ),
    ];
  });
}
