// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineStatusSnapshotSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The status event that a machine sent last; the ID is the machine's UUID. */
export const MachineStatusSnapshot = defineResource({
  type: "MachineStatusSnapshots.omni.sidero.dev",
  namespace: "default",
  schema: MachineStatusSnapshotSpecSchema,
  writer: "server/sessions/reports.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
});
