// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored health of a changed machine. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { MachineObservationSpecSchema } from "../../proto/gen/batuta/observation_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * Whether a changed machine has passed the health gate and has stayed healthy; the ID is the
 * machine's UUID. It exists from the change until a while after the rollout.
 */
export const MachineObservation = defineResource({
  type: "MachineObservations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineObservationSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});
