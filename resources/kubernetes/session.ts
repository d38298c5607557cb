// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connections to a cluster's Kubernetes API, and their tokens. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { KubernetesSessionSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { KubernetesTokenSpecSchema } from "../../proto/gen/batuta/kubernetes_pb.ts";

/**
 * The settings of the server's watches on a cluster's Kubernetes API; the ID is the cluster's name.
 */
export const KubernetesSession = defineResource({
  type: "KubernetesSessions.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesSessionSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/**
 * A token that the Kubernetes proxy accepts; the ID is its hash. Clients list and revoke tokens
 * through `KubernetesTokenService`, which checks who owns each token.
 */
export const KubernetesToken = defineResource({
  type: "KubernetesTokens.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesTokenSpecSchema,
  writer: "access/issuer/tokens.ts",
  access: "hidden",
});
