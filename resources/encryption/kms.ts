// SPDX-License-Identifier: AGPL-3.0-or-later

/** The keys and the status of the key management service. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterDiskKeySpecSchema,
  DeletedDiskKeySpecSchema,
  KMSRefusalSpecSchema,
  KMSRootKeySpecSchema,
  KMSStatusSpecSchema,
  ReleasedDiskSpecSchema,
} from "../../proto/gen/batuta/disk_encryption_pb.ts";
import { OF_CLUSTER, OF_MACHINE, OF_SERVER } from "../permissions.ts";

/** The ID of the only KMSStatus. */
export const KMS_STATUS_ID = "current";

/** The cause of `needsPlaintextJoin`. */
export const UNTRUSTED_WHILE_LOCKED: string =
  "the certificate of the join URL is not from a public CA, and Talos loads no private CA before " +
  "it has unlocked its disk";

/** Whether clusters can use disk encryption. It exists while `kms.enabled` is set. */
export const KMSStatus = defineResource({
  type: "KMSStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: KMSStatusSpecSchema,
  writer: "server/start/kms.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Endpoint", jsonPath: "{.endpoint}" },
      { name: "Problem", jsonPath: "{.problem}" },
    ],
  },
  ephemeral: true,
});

/** The secret from which all disk keys are derived. It is never changed or deleted. */
export const KMSRootKey = defineResource({
  type: "KMSRootKeys.batuta.altlinux.org",
  namespace: "default",
  schema: KMSRootKeySpecSchema,
  writer: "server/machine_services/kms/keys.ts",
  access: "hidden",
  display: { sensitive: true },
});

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

/** The ID of the key that seals a cluster's disks; the ID is the cluster's name. */
export const ClusterDiskKey = defineResource({
  type: "ClusterDiskKeys.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterDiskKeySpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: { printColumns: [{ name: "Key ID", jsonPath: "{.keyid}" }] },
});

/** Marks the disk key of a deleted cluster; the ID is the key ID. */
export const DeletedDiskKey = defineResource({
  type: "DeletedDiskKeys.batuta.altlinux.org",
  namespace: "default",
  schema: DeletedDiskKeySpecSchema,
  writer: "server/machine_services/kms/keys.ts",
  access: "hidden",
});

/** Marks a machine that has left its cluster by a release, and may not be wiped; the ID is its UUID. */
export const ReleasedDisk = defineResource({
  type: "ReleasedDisks.batuta.altlinux.org",
  namespace: "default",
  schema: ReleasedDiskSpecSchema,
  writer: "server/join/released_disks.ts",
  access: "hidden",
});
