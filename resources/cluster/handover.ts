// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records of a cluster that is adopted, moved or synced from a template. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterImportStatusSpecSchema } from "../../proto/gen/batuta/cluster_import_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { ClusterMoveSpecSchema } from "../../proto/gen/batuta/move_pb.ts";
import { ClusterTemplateRecordSpecSchema } from "../../proto/gen/batuta/template_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";

/** Whether an imported cluster can be unlocked; the ID is the cluster's name. */
export const ClusterImportStatus = defineResource({
  type: "ClusterImportStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterImportStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** An unfinished move of a cluster to or from another server; the ID is the cluster's name. */
export const ClusterMove = defineResource({
  type: "ClusterMoves.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterMoveSpecSchema,
  writer: "server/services/move/phases.ts",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: { printColumns: [{ name: "Peer", jsonPath: "{.peer}" }] },
});

const SYNC = readBy("resources/templates/record.ts");

/**
 * The resources and annotations that a cluster template set, so that a sync keeps all others; the
 * ID is the cluster's name. It is a separate resource because `omnictl` compares annotations.
 */
export const ClusterTemplateRecord = defineResource({
  type: "ClusterTemplateRecords.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterTemplateRecordSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterTemplateRecordSpecSchema, { reader: SYNC, fields: { entries: SYNC } }),
});
