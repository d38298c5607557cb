// SPDX-License-Identifier: AGPL-3.0-or-later

import { EmptySchema } from "@bufbuild/protobuf/wkt";
import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  ClusterKubernetesManifestsStatusSpecSchema,
  ClusterKubernetesNodesSpecSchema,
  ClusterWorkloadProxyStatusSpecSchema,
  ExposedServiceSpecSchema,
  ImagePullRequestSpecSchema,
  ImagePullStatusSpecSchema,
  KubeconfigSpecSchema,
  KubernetesManifestGroupSpecSchema,
  KubernetesNodeAuditResultSpecSchema,
  KubernetesStatusSpecSchema,
  KubernetesUpgradeManifestStatusSpecSchema,
  KubernetesUpgradeStatusSpecSchema,
  KubernetesUsageSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { IN_CLUSTER, OF_CLUSTER, SECRET_IN_CLUSTER } from "../rights.ts";

/** Types about what runs in Kubernetes that clients may ask for and nobody writes yet. */
export const UNWRITTEN_KUBERNETES: readonly ResourceType[] = [
  // How far the manifests of a cluster are applied; the ID is the cluster's name.
  defineResource({
    type: "ClusterKubernetesManifestsStatuses.omni.sidero.dev",
    namespace: "default",
    schema: ClusterKubernetesManifestsStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "ClusterKubernetesManifestsStatus",
      printColumns: [{ name: "Out Of Sync", jsonPath: "{.outofsync}" }, {
        name: "Total Manifests",
        jsonPath: "{.total}",
      }],
    },
  }),
  // The names of the nodes that a cluster shall have; the ID is the cluster's name.
  defineResource({
    type: "ClusterKubernetesNodes.omni.sidero.dev",
    namespace: "default",
    schema: ClusterKubernetesNodesSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Nodes", jsonPath: "{.nodes}" }],
    },
  }),
  // How many services of a cluster are exposed; the ID is the cluster's name.
  defineResource({
    type: "ClusterWorkloadProxyStatuses.omni.sidero.dev",
    namespace: "default",
    schema: ClusterWorkloadProxyStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "ClusterWorkloadProxyStatus",
      printColumns: [{ name: "Num Exposed Services", jsonPath: "{.numexposedservices}" }],
    },
  }),
  // A service of a cluster that is reachable through the server.
  defineResource({
    type: "ExposedServices.omni.sidero.dev",
    namespace: "default",
    schema: ExposedServiceSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
    display: {
      printColumns: [
        { name: "Port", jsonPath: "{.port}" },
        { name: "Label", jsonPath: "{.label}" },
        { name: "URL", jsonPath: "{.url}" },
        { name: "Error", jsonPath: "{.error}" },
        { name: "Has Explicit Alias", jsonPath: "{.hasexplicitalias}" },
      ],
    },
  }),
  // Images that machines shall have before an upgrade; the ID is the cluster's name.
  defineResource({
    type: "ImagePullRequests.omni.sidero.dev",
    namespace: "default",
    schema: ImagePullRequestSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
  }),
  // How far the images of an upgrade are pulled; the ID is the cluster's name.
  defineResource({
    type: "ImagePullStatuses.omni.sidero.dev",
    namespace: "default",
    schema: ImagePullStatusSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "ImagePullStatus",
      printColumns: [
        { name: "Processed", jsonPath: "{.processedcount}" },
        { name: "Total", jsonPath: "{.totalcount}" },
        { name: "Last Node", jsonPath: "{.lastprocessednode}" },
        { name: "Last Image", jsonPath: "{.lastprocessedimage}" },
        { name: "Last Error", jsonPath: "{.lastprocessederror}" },
        { name: "Request Version", jsonPath: "{.requestversion}" },
      ],
    },
  }),
  // Access to a cluster's Kubernetes for the server itself; the ID is the cluster's name.
  defineResource({
    type: "Kubeconfigs.omni.sidero.dev",
    namespace: "default",
    schema: KubeconfigSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // Manifests that a cluster shall have.
  defineResource({
    type: "KubernetesManifestGroups.omni.sidero.dev",
    namespace: "default",
    schema: KubernetesManifestGroupSpecSchema,
    writer: "nobody",
    rights: SECRET_IN_CLUSTER,
    access: refusedType(
      "is not supported yet: put manifests into cluster.inlineManifests by a patch, or apply them with kubectl",
    ),
  }),
  // The nodes that the last audit removed; the ID is the cluster's name.
  defineResource({
    type: "KubernetesNodeAuditResults.omni.sidero.dev",
    namespace: "default",
    schema: KubernetesNodeAuditResultSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Deleted Nodes", jsonPath: "{.deletednodes}" }],
    },
  }),
  // A wrapper for objects of Kubernetes; it has no message and cannot be served.
  defineResource({
    type: "KubernetesResources.omni.sidero.dev",
    namespace: "default",
    schema: EmptySchema,
    writer: "nobody",
    access: "hidden",
  }),
  // Nodes and static pods as a cluster's Kubernetes reports them; the ID is the cluster's name.
  defineResource({
    type: "KubernetesStatuses.omni.sidero.dev",
    namespace: "default",
    schema: KubernetesStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: { displayType: "KubernetesStatus" },
  }),
  // How many manifests of a cluster differ after an upgrade; the ID is the cluster's name.
  defineResource({
    type: "KubernetesUpgradeManifestStatuses.omni.sidero.dev",
    namespace: "default",
    schema: KubernetesUpgradeManifestStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: { displayType: "KubernetesUpgradeManifestStatus" },
  }),
  // How far the upgrade of Kubernetes is; the ID is the cluster's name.
  defineResource({
    type: "KubernetesUpgradeStatuses.omni.sidero.dev",
    namespace: "default",
    schema: KubernetesUpgradeStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: { displayType: "KubernetesUpgradeStatus" },
  }),
  // How much of a cluster's processors, memory and pods is in use; the ID is the cluster's name.
  defineResource({
    type: "KubernetesUsages.omni.sidero.dev",
    namespace: "virtual",
    schema: KubernetesUsageSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    ephemeral: true,
  }),
];
