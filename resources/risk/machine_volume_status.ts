// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { MachineVolumeStatusSpecSchema } from "../../proto/gen/batuta/risk_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The volumes of a cluster machine and the keys that they have stored; the ID is the machine's UUID.
 * Only machines with encrypted volumes or user volumes have one.
 */
export const MachineVolumeStatus = defineResource({
  type: "MachineVolumeStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: MachineVolumeStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_MACHINE, read: "Operator" },
  access: "readOnly",
});
