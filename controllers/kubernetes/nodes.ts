// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the Kubernetes node names of a cluster's machines. @module */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { many } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterKubernetesNodes } from "../../resources/kubernetes/nodes.ts";
import { KubernetesSession } from "../../resources/kubernetes/session.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";

export function kubernetesNodesController(): Controller {
  return defineController({
    name: "kubernetes.NodesController",
    primary: KubernetesSession,
    inputs: { identities: many(ClusterMachineIdentity, LABEL_CLUSTER) },
    output: ClusterKubernetesNodes,
    keepsPrimary: false,
    debounceMs: 1_000,
    plan: ({ metadata: { id } }, { identities }): Plan<typeof ClusterKubernetesNodes> => ({
      kind: "write",
      labels: { [LABEL_CLUSTER]: id },
      spec: { nodes: identities.flatMap(({ spec }) => spec.nodename || []).sort() },
    }),
  });
}
