// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KMSRefusalSpecSchema } from "../../proto/gen/batuta/disk_encryption_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** Why the KMS refused a machine's last call; the ID is the machine's UUID. */
export const KMSRefusal = defineResource({
  type: "KMSRefusals.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: KMSRefusalSpecSchema,
  writer: "server/machine_services/kms/service.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: { printColumns: [{ name: "Reason", jsonPath: "{.reason}" }] },
  ephemeral: true,
});
