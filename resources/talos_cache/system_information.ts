// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { SystemInformationSpecSchema } from "../../proto/gen/talos/resource/hardware_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The machine's manufacturer, product name and UUID, as its firmware reports them. */
export const TalosSystemInformation = defineResource({
  type: "SystemInformations.hardware.talos.dev",
  namespace: "talos-mirror",
  schema: SystemInformationSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Manufacturer", jsonPath: "{.manufacturer}" },
      { name: "ProductName", jsonPath: "{.productName}" },
      { name: "Version", jsonPath: "{.version}" },
      { name: "SerialNumber", jsonPath: "{.serialnumber}" },
      { name: "UUID", jsonPath: "{.uuid}" },
      { name: "WakeUpType", jsonPath: "{.wakeUpType}" },
      { name: "SKUNumber", jsonPath: "{.skuNumber}" },
    ],
  },
});
