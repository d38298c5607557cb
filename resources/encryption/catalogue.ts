// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../cosi/resource.ts";
import { ClusterDiskKey } from "./cluster_disk_key.ts";
import { DeletedDiskKey } from "./deleted_disk_key.ts";
import { KMSRefusal } from "./kms_refusal.ts";
import { KMSRootKey } from "./kms_root_key.ts";
import { KMSStatus } from "./kms_status.ts";

/** The resource types of disk encryption. */
export const ENCRYPTION_TYPES: readonly ResourceType[] = [
  KMSStatus,
  KMSRootKey,
  KMSRefusal,
  DeletedDiskKey,
  ClusterDiskKey,
];
