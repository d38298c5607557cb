// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides what a removal does with a machine that could not join again after its wipe. @module */

import { derived, one, quiet } from "../../../lib/cosi/inputs.ts";
import { LABEL_MACHINE_REQUEST_SET, LABEL_STATIC_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { LACKS_JOIN_CA } from "../../config/image/boot_join_ca.ts";

/**
 * `lost`: the machine would need boot media, so its wipe is held. `provided`: it may stay away too,
 * but its provider destroys it or boots it from the network. Absent if nothing keeps it away.
 */
export const REJOIN_FAULT = derived(
  { lacksCa: LACKS_JOIN_CA, status: quiet(one(MachineStatus)) },
  ({ lacksCa, status }): "lost" | "provided" | undefined => {
    if (!lacksCa || status === undefined || status.spec.maintenance) return undefined;
    const { labels } = status.metadata;
    return LABEL_MACHINE_REQUEST_SET in labels || LABEL_STATIC_MACHINE in labels
      ? "provided"
      : "lost";
  },
);
