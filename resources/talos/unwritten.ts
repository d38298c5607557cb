// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  ExtensionsConfigurationSpecSchema,
  KernelArgsSpecSchema,
  KernelArgsStatusSpecSchema,
  MachineExtensionsSpecSchema,
  MachineExtensionsStatusSpecSchema,
  UpgradeRolloutSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { FOR_OPERATORS, IN_CLUSTER, OF_CLUSTER, OF_MACHINE } from "../rights.ts";

/** Types about upgrades and extensions of Talos that clients may ask for and nobody writes yet. */
export const UNWRITTEN_TALOS: readonly ResourceType[] = [
  // System extensions that the user wants, by scope.
  defineResource({
    type: "ExtensionsConfigurations.omni.sidero.dev",
    namespace: "default",
    schema: ExtensionsConfigurationSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: refusedType(
      "is not supported yet: extensions come with the image that a machine is installed from",
    ),
  }),
  // Additional kernel arguments that the user wants; the ID is the machine's UUID.
  defineResource({
    type: "KernelArgs.omni.sidero.dev",
    namespace: "default",
    schema: KernelArgsSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: refusedType(
      "is not supported yet: kernel arguments come with the image that a machine is installed from",
    ),
    display: {
      printColumns: [{ name: "Args", jsonPath: "{.args}" }],
    },
  }),
  // The kernel arguments that a machine has and shall have; the ID is the machine's UUID.
  defineResource({
    type: "KernelArgsStatuses.omni.sidero.dev",
    namespace: "default",
    schema: KernelArgsStatusSpecSchema,
    writer: "nobody",
    rights: FOR_OPERATORS,
    access: "readOnly",
    display: {
      displayType: "KernelArgsStatus",
      printColumns: [
        { name: "Args", jsonPath: "{.args}" },
        { name: "Current Args", jsonPath: "{.currentargs}" },
        { name: "Unmet Conditions", jsonPath: "{.unmetconditions}" },
        { name: "Current Cmdline", jsonPath: "{.currentcmdline}" },
      ],
    },
  }),
  // The system extensions that a machine shall have; the ID is the machine's UUID.
  defineResource({
    type: "MachineExtensions.omni.sidero.dev",
    namespace: "default",
    schema: MachineExtensionsSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Extensions", jsonPath: "{.extensions}" }],
    },
  }),
  // How far the system extensions of a machine are installed; the ID is the machine's UUID.
  defineResource({
    type: "MachineExtensionsStatuses.omni.sidero.dev",
    namespace: "default",
    schema: MachineExtensionsStatusSpecSchema,
    writer: "nobody",
    rights: OF_MACHINE,
    access: "readOnly",
    display: {
      displayType: "MachineExtensionsStatus",
      printColumns: [{ name: "Extensions", jsonPath: "{.extensions}" }],
    },
  }),
  // How many machines of a cluster may be upgraded at once, by set; the ID is the cluster's name.
  defineResource({
    type: "UpgradeRollouts.omni.sidero.dev",
    namespace: "ephemeral",
    schema: UpgradeRolloutSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    ephemeral: true,
  }),
];
