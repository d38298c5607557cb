// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import { BackupDataSpecSchema } from "../../proto/gen/omni/specs_pb.ts";

/** Omni API types for etcd backups that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_BACKUP: readonly ResourceType[] = [
  // The cluster data that an etcd backup needs; the ID is the cluster's name.
  defineResource({
    type: "BackupDatas.omni.sidero.dev",
    namespace: "default",
    schema: BackupDataSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
];
