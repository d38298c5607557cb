// SPDX-License-Identifier: AGPL-3.0-or-later

/** The observed state of a cluster. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterBootstrapStatusSpecSchema,
  ClusterStatusSpecSchema,
  ClusterTaintSpecSchema,
  DestroyStatusSpecSchema,
  OngoingTaskSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_CLUSTER } from "../permissions.ts";

/** The phase, readiness and machine counts of a cluster; the ID is the cluster's name. */
export const ClusterStatus = defineResource({
  type: "ClusterStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Available", jsonPath: "{.available}" },
      { name: "Phase", jsonPath: "{.phase}" },
      { name: "Machines", jsonPath: "{.machines.total}" },
      { name: "Healthy", jsonPath: "{.machines.healthy}" },
    ],
  },
});

/** Whether etcd of a cluster was bootstrapped; the ID is the cluster's name. */
export const ClusterBootstrapStatus = defineResource({
  type: "ClusterBootstrapStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterBootstrapStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Bootstrapped", jsonPath: "{.bootstrapped}" }],
  },
});

/** The progress of a cluster's deletion; the ID is the cluster's name. */
export const ClusterDestroyStatus = defineResource({
  type: "ClusterDestroyStatuses.omni.sidero.dev",
  namespace: "default",
  schema: DestroyStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
  },
});

/** Marks a cluster for which break-glass credentials were issued; the ID is the cluster's name. */
export const ClusterTaint = defineResource({
  type: "ClusterTaints.omni.sidero.dev",
  namespace: "default",
  schema: ClusterTaintSpecSchema,
  writer: "server/services/management/break_glass.ts",
  access: "readOnly",
  permissions: OF_CLUSTER,
});

/** An upgrade, CA rotation or deletion that is in progress. */
export const OngoingTask = defineResource({
  type: "OngoingTasks.omni.sidero.dev",
  namespace: "ephemeral",
  schema: OngoingTaskSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Title", jsonPath: "{.title}" }],
  },
  ephemeral: true,
});
