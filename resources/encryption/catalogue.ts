// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import {
  ClusterDiskKey,
  DeletedDiskKey,
  KMSRefusal,
  KMSRootKey,
  KMSStatus,
  ReleasedDisk,
} from "./kms.ts";

/** The resource types of disk encryption. */
export const ENCRYPTION_TYPES: readonly ResourceType[] = [
  KMSStatus,
  KMSRootKey,
  KMSRefusal,
  DeletedDiskKey,
  ReleasedDisk,
  ClusterDiskKey,
];
