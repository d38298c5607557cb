// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides what a removal does with a machine that could not join again after its wipe. @module */

import { derived, every, one, quiet } from "../../../lib/cosi/inputs.ts";
import { LABEL_MACHINE_REQUEST_SET, LABEL_STATIC_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { LACKS_JOIN_CA } from "../../config/image/boot_join_ca.ts";

/**
 * `lost`: the machine would need boot media, so its wipe is held. `provided`: it may stay away too,
 * but its provider destroys it or boots it from the network. Absent if nothing keeps it away.
 */
export const REJOIN_FAULT = derived(
  {
    lacksCa: LACKS_JOIN_CA,
    status: quiet(one(MachineStatus)),
    sets: quiet(every(MachineRequestSet)),
  },
  ({ lacksCa, status, sets }): "lost" | "provided" | undefined => {
    if (!lacksCa || status === undefined || status.spec.maintenance) return undefined;
    const { labels } = status.metadata;
    const madeFor = labels[LABEL_MACHINE_REQUEST_SET];
    // A request set that no machine set owns keeps its machines for the next cluster.
    const isKept = sets.some(({ metadata }) => metadata.id === madeFor && metadata.owner === "");
    return madeFor !== undefined && !isKept || LABEL_STATIC_MACHINE in labels ? "provided" : "lost";
  },
);
