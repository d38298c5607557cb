// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DeletedDiskKeySpecSchema } from "../../proto/gen/batuta/disk_encryption_pb.ts";

/** Marks the disk key of a deleted cluster; the ID is the key ID. */
export const DeletedDiskKey = defineResource({
  type: "DeletedDiskKeys.batuta.altlinux.org",
  namespace: "default",
  schema: DeletedDiskKeySpecSchema,
  writer: "server/machine_services/kms/keys.ts",
  access: "hidden",
});
