// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  ClusterDiagnosticsSpecSchema,
  ClusterMachineEncryptionKeySpecSchema,
  ClusterMachineSecretsSpecSchema,
  ClusterMetricsSpecSchema,
  ClusterStatusMetricsSpecSchema,
  DestroyStatusSpecSchema,
  DiscoveryAffiliateDeleteTaskSpecSchema,
  EtcdAuditResultSpecSchema,
  ImportedClusterSecretsSpecSchema,
  OngoingTaskSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_CLUSTER, OF_SERVER } from "../rights.ts";

/** Types about clusters that clients may ask for and nobody writes yet. */
export const UNWRITTEN_CLUSTER: readonly ResourceType[] = [
  // How far the removal of a cluster is, in words; the ID is the cluster's name.
  defineResource({
    type: "ClusterDestroyStatuses.omni.sidero.dev",
    namespace: "default",
    schema: DestroyStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "ClusterDestroyStatus",
      printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
    },
  }),
  // The machines of a cluster that report diagnostics; the ID is the cluster's name.
  defineResource({
    type: "ClusterDiagnostics.omni.sidero.dev",
    namespace: "default",
    schema: ClusterDiagnosticsSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
  }),
  // The key that seals a machine's encrypted disks; the ID is the machine's UUID.
  defineResource({
    type: "ClusterMachineEncryptionKeys.omni.sidero.dev",
    namespace: "default",
    schema: ClusterMachineEncryptionKeySpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // Secrets of one machine while those of its cluster are rotated; the ID is the machine's UUID.
  defineResource({
    type: "ClusterMachineSecrets.omni.sidero.dev",
    namespace: "default",
    schema: ClusterMachineSecretsSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // How many clusters use which feature; one resource.
  defineResource({
    type: "ClusterMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: ClusterMetricsSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // How many clusters are in which phase; one resource.
  defineResource({
    type: "ClusterStatusMetrics.omni.sidero.dev",
    namespace: "ephemeral",
    schema: ClusterStatusMetricsSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // A record to be removed from the discovery service.
  defineResource({
    type: "DiscoveryAffiliateDeleteTasks.omni.sidero.dev",
    namespace: "default",
    schema: DiscoveryAffiliateDeleteTaskSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Cluster ID", jsonPath: "{.clusterid}" }, {
        name: "Discovery Service Endpoint",
        jsonPath: "{.discoveryserviceendpoint}",
      }],
    },
  }),
  // The etcd members that the last audit removed; the ID is the cluster's name.
  defineResource({
    type: "EtcdAuditResults.omni.sidero.dev",
    namespace: "default",
    schema: EtcdAuditResultSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
  }),
  // The secrets bundle of a cluster that is being imported; the ID is the cluster's name.
  defineResource({
    type: "ImportedClusterSecrets.omni.sidero.dev",
    namespace: "default",
    schema: ImportedClusterSecretsSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // How far the removal of a machine set is, in words; the ID is the machine set's.
  defineResource({
    type: "MachineSetDestroyStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: DestroyStatusSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "MachineSetDestroyStatus",
      printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
    },
    ephemeral: true,
  }),
  // A task in progress that a dashboard shows.
  defineResource({
    type: "OngoingTasks.omni.sidero.dev",
    namespace: "ephemeral",
    schema: OngoingTaskSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Title", jsonPath: "{.title}" }],
    },
    ephemeral: true,
  }),
];
