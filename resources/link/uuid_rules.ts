// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates MachineRevocation and SharedUUID resources. The ID must be a machine UUID, but the
 * machine need not have joined.
 *
 * @module
 */

import { defineRules, requireMachineId } from "../rules.ts";
import { MachineRevocation, SharedUUID } from "./admission.ts";

/** Rules of a MachineRevocation. */
export const machineRevocationRules = defineRules({
  type: MachineRevocation,
  form: [requireMachineId()],
});

/** Rules of a SharedUUID. */
export const sharedUuidRules = defineRules({ type: SharedUUID, form: [requireMachineId()] });
