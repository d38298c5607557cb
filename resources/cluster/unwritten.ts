// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  ClusterDiagnosticsSpecSchema,
  ClusterMachineEncryptionKeySpecSchema,
  ClusterMachineSecretsSpecSchema,
  ClusterMetricsSpecSchema,
  ClusterStatusMetricsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER, OF_SERVER } from "../permissions.ts";

/** Omni API types for clusters that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_CLUSTER: readonly ResourceType[] = [
  // The machines of a cluster that report diagnostics; the ID is the cluster's name.
  defineResource({
    type: "ClusterDiagnostics.omni.sidero.dev",
    namespace: "default",
    schema: ClusterDiagnosticsSpecSchema,
    writer: "nobody",
    permissions: OF_CLUSTER,
    access: "readOnly",
  }),
  // The disk encryption key of a machine; the ID is the machine's UUID.
  defineResource({
    type: "ClusterMachineEncryptionKeys.omni.sidero.dev",
    namespace: "default",
    schema: ClusterMachineEncryptionKeySpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // A machine's secrets during a rotation of the cluster's secrets; the ID is the machine's UUID.
  defineResource({
    type: "ClusterMachineSecrets.omni.sidero.dev",
    namespace: "default",
    schema: ClusterMachineSecretsSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // The number of clusters that use each feature; there is only one.
  defineResource({
    type: "ClusterMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: ClusterMetricsSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // The number of clusters in each phase; there is only one.
  defineResource({
    type: "ClusterStatusMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: ClusterStatusMetricsSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
];
