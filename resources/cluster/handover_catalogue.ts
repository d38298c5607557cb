// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../cosi/resource.ts";
import { ClusterImportStatus } from "./cluster_import_status.ts";
import { ClusterMove } from "./cluster_move.ts";
import { ImportedClusterSecret } from "./imported_cluster_secret.ts";

/** The resource types with which a server takes a running cluster over. */
export const HANDOVER_TYPES: readonly ResourceType[] = [
  ClusterImportStatus,
  ClusterMove,
  ImportedClusterSecret,
];
