// SPDX-License-Identifier: AGPL-3.0-or-later

/** The control plane of a cluster and its etcd members. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ControlPlaneStatusSpecSchema,
  EtcdAuditResultSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_CLUSTER, OF_SET } from "../permissions.ts";
import { EtcdRosterSpecSchema } from "../../proto/gen/batuta/membership_pb.ts";

/** The etcd and tunnel conditions of a control plane machine set; the ID is the set's ID. */
export const ControlPlaneStatus = defineResource({
  type: "ControlPlaneStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ControlPlaneStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});

/** The etcd members of a cluster and their machines; the ID is the machine set's ID. */
export const EtcdRoster = defineResource({
  type: "EtcdRosters.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdRosterSpecSchema,
  writer: "controller",
  permissions: OF_SET,
  access: "readOnly",
});

/**
 * The etcd members without a machine that were found or recently removed; the ID is the cluster's
 * name.
 */
export const EtcdAuditResult = defineResource({
  type: "EtcdAuditResults.omni.sidero.dev",
  namespace: "default",
  schema: EtcdAuditResultSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
