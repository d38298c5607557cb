// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KMSRootKeySpecSchema } from "../../proto/gen/batuta/disk_encryption_pb.ts";

/** The secret from which all disk keys are derived. It is never changed or deleted. */
export const KMSRootKey = defineResource({
  type: "KMSRootKeys.batuta.altlinux.org",
  namespace: "default",
  schema: KMSRootKeySpecSchema,
  writer: "server/machine_services/kms/keys.ts",
  access: "hidden",
  display: { sensitive: true },
});
