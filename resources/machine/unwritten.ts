// SPDX-License-Identifier: AGPL-3.0-or-later

import { EmptySchema } from "@bufbuild/protobuf/wkt";
import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  MachineStatusLinkSpecSchema,
  MachineStatusMetricsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE, OF_SERVER } from "../permissions.ts";

/** Omni API types for machines that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_MACHINE: readonly ResourceType[] = [
  // Only the labels of a machine, for label selectors; the ID is the machine's UUID.
  defineResource({
    type: "MachineStatusLabels.omni.sidero.dev",
    namespace: "default",
    schema: EmptySchema,
    writer: "nobody",
    permissions: OF_MACHINE,
    access: "readOnly",
  }),
  // The state of a machine with its traffic counters; the ID is the machine's UUID.
  defineResource({
    type: "MachineStatusLinks.omni.sidero.dev",
    namespace: "metrics",
    schema: MachineStatusLinkSpecSchema,
    writer: "nobody",
    permissions: OF_MACHINE,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Bytes Received", jsonPath: "{.siderolinkcounter.bytesreceived}" }, {
        name: "Bytes Sent",
        jsonPath: "{.siderolinkcounter.bytessent}",
      }, { name: "Last Alive", jsonPath: "{.siderolinkcounter.lastalive}" }],
    },
    ephemeral: true,
  }),
  // The number of machines in each state; there is only one.
  defineResource({
    type: "MachineStatusMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: MachineStatusMetricsSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
];
