// SPDX-License-Identifier: AGPL-3.0-or-later

import { EmptySchema } from "@bufbuild/protobuf/wkt";
import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import { KubeconfigSpecSchema, KubernetesUsageSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** Omni API types for Kubernetes that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_KUBERNETES: readonly ResourceType[] = [
  // The server's own kubeconfig for a cluster; the ID is the cluster's name.
  defineResource({
    type: "Kubeconfigs.omni.sidero.dev",
    namespace: "default",
    schema: KubeconfigSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // A wrapper for Kubernetes objects. It has no protobuf message, so it cannot be served.
  defineResource({
    type: "KubernetesResources.omni.sidero.dev",
    namespace: "default",
    schema: EmptySchema,
    writer: "nobody",
    access: "hidden",
  }),
  // The CPU, memory and pod usage of a cluster; the ID is the cluster's name.
  defineResource({
    type: "KubernetesUsages.omni.sidero.dev",
    namespace: "virtual",
    schema: KubernetesUsageSpecSchema,
    writer: "nobody",
    permissions: OF_CLUSTER,
    access: "readOnly",
    ephemeral: true,
  }),
];
