// SPDX-License-Identifier: AGPL-3.0-or-later

import { EmptySchema } from "@bufbuild/protobuf/wkt";
import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  InfraMachineBMCConfigSpecSchema,
  InfraMachineConfigSpecSchema,
  InfraMachineSpecSchema,
  InfraMachineStatusSpecSchema,
  MachineRegistrationSpecSchema,
  MachineStatusLinkSpecSchema,
  MachineStatusMetricsSpecSchema,
  MachineUpgradeStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { FOR_ADMINS, FOR_OPERATORS, OF_MACHINE, OF_SERVER, ofProvider } from "../rights.ts";

/** Types about machines that clients may ask for and nobody writes yet. */
export const UNWRITTEN_MACHINE: readonly ResourceType[] = [
  // What a provider shall do with a machine that it owns: power, wipe, acceptance; the ID is the
  // machine's UUID.
  defineResource({
    type: "InfraMachines.omni.sidero.dev",
    namespace: "infra-provider",
    schema: InfraMachineSpecSchema,
    writer: "nobody",
    rights: ofProvider("label", "read", FOR_OPERATORS),
    access: "readOnly",
    display: {
      printColumns: [
        { name: "Preferred Power State", jsonPath: "{.preferredpowerstate}" },
        { name: "Acceptance", jsonPath: "{.acceptancestatus}" },
        { name: "Cluster Talos Version", jsonPath: "{.clustertalosversion}" },
        { name: "Extensions", jsonPath: "{.extensions}" },
        { name: "Wipe ID", jsonPath: "{.wipeid}" },
        { name: "Extra Kernel Args", jsonPath: "{.extrakernelargs}" },
        { name: "Requested Reboot ID", jsonPath: "{.requestedrebootid}" },
        { name: "Cordoned", jsonPath: "{.cordoned}" },
        { name: "Install Event ID", jsonPath: "{.installeventid}" },
      ],
    },
  }),
  // Access to the management controller of a machine, given by hand; the ID is the machine's UUID.
  defineResource({
    type: "InfraMachineBMCConfigs.omni.sidero.dev",
    namespace: "default",
    schema: InfraMachineBMCConfigSpecSchema,
    writer: "nobody",
    rights: FOR_ADMINS,
    access: refusedType(
      "is not supported yet: this server switches no machines on or off",
    ),
    display: {
      printColumns: [{ name: "IPMI Address", jsonPath: "{.ipmi.address}" }, {
        name: "IPMI Username",
        jsonPath: "{.ipmi.username}",
      }],
    },
  }),
  // What the user wants of a provider's machine: accept, power, cordon; the ID is the machine's
  // UUID.
  defineResource({
    type: "InfraMachineConfigs.omni.sidero.dev",
    namespace: "default",
    schema: InfraMachineConfigSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: refusedType(
      "is not supported yet: this server has no machines that a provider only lends",
    ),
    display: {
      printColumns: [
        { name: "Power State", jsonPath: "{.powerstate}" },
        { name: "Acceptance", jsonPath: "{.acceptancestatus}" },
        { name: "Extra Kernel Args", jsonPath: "{.extrakernelargs}" },
        { name: "Requested Reboot ID", jsonPath: "{.requestedrebootid}" },
        { name: "Cordoned", jsonPath: "{.cordoned}" },
      ],
    },
  }),
  // Tells a provider which machine joined for which request; the ID is the machine's UUID.
  defineResource({
    type: "InfraMachineRegistrations.omni.sidero.dev",
    namespace: "infra-provider",
    schema: MachineRegistrationSpecSchema,
    writer: "nobody",
    rights: ofProvider("label", "read"),
    access: "readOnly",
  }),
  // What a provider reports of a machine that it owns; the ID is the machine's UUID.
  defineResource({
    type: "InfraMachineStatuses.omni.sidero.dev",
    namespace: "infra-provider",
    schema: InfraMachineStatusSpecSchema,
    writer: "nobody",
    rights: ofProvider("label", "write", FOR_OPERATORS),
    access: refusedType(
      "is not supported yet: this server has no machines that a provider only lends",
    ),
    display: {
      displayType: "InfraMachineStatus",
      printColumns: [
        { name: "Power State", jsonPath: "{.powerstate}" },
        { name: "Ready to Use", jsonPath: "{.readytouse}" },
        { name: "Last Reboot ID", jsonPath: "{.lastrebootid}" },
        { name: "Last Reboot At", jsonPath: "{.lastreboottimestamp}" },
        { name: "Installed", jsonPath: "{.installed}" },
      ],
    },
  }),
  // The labels of a machine alone, which selectors read; the ID is the machine's UUID.
  defineResource({
    type: "MachineStatusLabels.omni.sidero.dev",
    namespace: "default",
    schema: EmptySchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: "readOnly",
  }),
  // The state of a machine with its traffic counters; the ID is the machine's UUID.
  defineResource({
    type: "MachineStatusLinks.omni.sidero.dev",
    namespace: "metrics",
    schema: MachineStatusLinkSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Bytes Received", jsonPath: "{.siderolinkcounter.bytesreceived}" }, {
        name: "Bytes Sent",
        jsonPath: "{.siderolinkcounter.bytessent}",
      }, { name: "Last Alive", jsonPath: "{.siderolinkcounter.lastalive}" }],
    },
    ephemeral: true,
  }),
  // How many machines there are, by state; one resource.
  defineResource({
    type: "MachineStatusMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: MachineStatusMetricsSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // How far the upgrade of a machine is; the ID is the machine's UUID.
  defineResource({
    type: "MachineUpgradeStatuses.omni.sidero.dev",
    namespace: "default",
    schema: MachineUpgradeStatusSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: "readOnly",
    display: {
      displayType: "MachineUpgradeStatus",
      printColumns: [
        { name: "Schematic ID", jsonPath: "{.schematicid}" },
        { name: "Talos Version", jsonPath: "{.talosversion}" },
        { name: "Phase", jsonPath: "{.phase}" },
        { name: "Status", jsonPath: "{.status}" },
        { name: "Error", jsonPath: "{.error}" },
      ],
    },
  }),
];
