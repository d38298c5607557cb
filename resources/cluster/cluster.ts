// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { ALWAYS_KUBERNETES } from "./kubernetes_feature.ts";

/** The desired versions and features of a Kubernetes cluster; the ID is the cluster's name. */
export const Cluster = defineResource({
  type: "Clusters.omni.sidero.dev",
  namespace: "default",
  schema: ClusterSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterSpecSchema, {
    reader: readBy("cluster.ClusterStatusController"),
    fields: {
      kubernetesVersion: readBy("kubernetes.RolloutController"),
      talosVersion: readBy("cluster.ClusterConfigVersionController"),
      features: {
        enableWorkloadProxy: readBy("kubernetes.SessionController"),
        diskEncryption: readBy("config.ClusterMachineConfigController"),
        useEmbeddedDiscoveryService: readBy("config.ClusterMachineConfigController"),
        enableNodeAuditSkip: readBy("kubernetes.NodeAuditController"),
        disablePublicDiscoveryService: readBy("config.ClusterMachineConfigController"),
        kubernetes: ALWAYS_KUBERNETES,
      },
      backupConfiguration: readBy("backup.EtcdBackupStatusController"),
    },
  }),
  display: {
    printColumns: [{ name: "Talos Version", jsonPath: "{.talosversion}" }, {
      name: "Kubernetes Version",
      jsonPath: "{.kubernetesversion}",
    }],
  },
});
