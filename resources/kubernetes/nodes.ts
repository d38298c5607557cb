// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Nodes of a cluster, as the server observes and edits them. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterKubernetesNodesSpecSchema,
  KubernetesNodeAuditResultSpecSchema,
  KubernetesStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER, OF_MACHINE } from "../permissions.ts";
import { NodeMetadataStatusSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";

/** The expected node names of a cluster; the ID is the cluster's name. */
export const ClusterKubernetesNodes = defineResource({
  type: "ClusterKubernetesNodes.omni.sidero.dev",
  namespace: "default",
  schema: ClusterKubernetesNodesSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Nodes", jsonPath: "{.nodes}" }],
  },
});

/** Nodes and static pods as a cluster's Kubernetes reports them; the ID is the cluster's name. */
export const KubernetesStatus = defineResource({
  type: "KubernetesStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The nodes that the last audit removed; the ID is the cluster's name. */
export const KubernetesNodeAuditResult = defineResource({
  type: "KubernetesNodeAuditResults.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesNodeAuditResultSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Deleted Nodes", jsonPath: "{.deletednodes}" }],
  },
});

/**
 * The labels and taints that the server sets on a worker's Node; the ID is the machine's UUID. Only
 * workers with taints or restricted labels have one.
 */
export const NodeMetadataStatus = defineResource({
  type: "NodeMetadataStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: NodeMetadataStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});
