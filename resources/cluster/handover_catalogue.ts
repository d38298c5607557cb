// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import { ClusterImportStatus, ClusterMove } from "./handover.ts";
import { ImportedClusterSecret } from "./cluster_identity.ts";

/** The resource types with which a server takes a running cluster over. */
export const HANDOVER_TYPES: readonly ResourceType[] = [
  ClusterImportStatus,
  ClusterMove,
  ImportedClusterSecret,
];
