// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DetachedMachineSpecSchema } from "../../proto/gen/batuta/join_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** A machine of a detached cluster, which network boot sends to its disk; the ID is its UUID. */
export const DetachedMachine = defineResource({
  type: "DetachedMachines.batuta.altlinux.org",
  namespace: "default",
  schema: DetachedMachineSpecSchema,
  writer: "server/machine_services/netboot/detached.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: { printColumns: [{ name: "Cluster", jsonPath: "{.cluster}" }] },
});
