// SPDX-License-Identifier: AGPL-3.0-or-later

/** A static provider's machine and its settings. @module */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import { defineResource } from "../../lib/cosi/resource.ts";
import {
  InfraMachineConfigSpecSchema,
  InfraMachineSpecSchema,
  InfraMachineStatusSpecSchema,
  MachineRegistrationSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy, relayedTo } from "../field_policy.ts";
import { FOR_OPERATORS, OF_MACHINE, ofProvider } from "../permissions.ts";

// The InfraMachine resource, which tells a static (bare-metal) provider the desired power, wipe and
// acceptance state of a machine.

/**
 * The desired power, wipe and acceptance state, which a static provider reads; the ID is the
 * machine's UUID.
 */
export const InfraMachine = defineResource({
  type: "InfraMachines.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraMachineSpecSchema,
  writer: "clientsAndController",
  permissions: ofProvider("label", "hold", FOR_OPERATORS),
  access: writable(InfraMachineSpecSchema, relayedTo("the provider that has the machine")),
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
});

/**
 * Hashes a node token. A provider only returns the value after a wipe, so it does not need the
 * secret.
 */
export function digestOfToken(token: string): string {
  return bytesToHex(sha256(utf8ToBytes(token)));
}

const READER = readBy("provider.InfraMachineController");

/**
 * User settings for a static provider's machine: acceptance, power and cordon; the ID is the
 * machine's UUID.
 */
export const InfraMachineConfig = defineResource({
  type: "InfraMachineConfigs.omni.sidero.dev",
  namespace: "default",
  schema: InfraMachineConfigSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(InfraMachineConfigSpecSchema, {
    reader: READER,
    fields: {
      powerState: READER,
      acceptanceStatus: READER,
      extraKernelArgs: READER,
      requestedRebootId: READER,
      cordoned: READER,
      powerOffRequestId: READER,
    },
  }),
  display: {
    printColumns: [
      { name: "Power State", jsonPath: "{.powerstate}" },
      { name: "Acceptance", jsonPath: "{.acceptancestatus}" },
      { name: "Extra Kernel Args", jsonPath: "{.extrakernelargs}" },
      { name: "Requested Reboot ID", jsonPath: "{.requestedrebootid}" },
      { name: "Cordoned", jsonPath: "{.cordoned}" },
    ],
  },
});

/** A static provider's report about a machine; the ID is the machine's UUID. */
export const InfraMachineStatus = defineResource({
  type: "InfraMachineStatuses.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraMachineStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("label", "write", FOR_OPERATORS),
  access: writable(InfraMachineStatusSpecSchema, relayedTo("users")),
  display: {
    printColumns: [
      { name: "Power State", jsonPath: "{.powerstate}" },
      { name: "Ready to Use", jsonPath: "{.readytouse}" },
      { name: "Last Reboot ID", jsonPath: "{.lastrebootid}" },
      { name: "Last Reboot At", jsonPath: "{.lastreboottimestamp}" },
      { name: "Installed", jsonPath: "{.installed}" },
    ],
  },
});

/** Tells a provider which machine joined for which request; the ID is the machine's UUID. */
export const InfraMachineRegistration = defineResource({
  type: "InfraMachineRegistrations.omni.sidero.dev",
  namespace: "infra-provider",
  schema: MachineRegistrationSpecSchema,
  writer: "controller",
  permissions: ofProvider("label", "read"),
  access: "readOnly",
});
