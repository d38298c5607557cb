// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives every cluster a UUID, which tells it apart from a later cluster with the same name.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { one, outside } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { LABEL_CLUSTER_UUID } from "../../resources/labels.ts";
import { RESTORED_FROM } from "./backup/restored_from.ts";

export function clusterUuidController(
  { newUuid }: { readonly newUuid: () => string },
): Controller {
  return defineController({
    name: "cluster.ClusterUuidController",
    primary: Cluster,
    inputs: { current: one(ClusterUUID), restored: RESTORED_FROM, drawn: outside(() => newUuid()) },
    output: ClusterUUID,
    plan: (_cluster, { current, restored, drawn }): Plan<typeof ClusterUUID> => {
      // The UUID never changes once it is stored.
      const uuid = current?.spec.uuid ?? restored?.metadata.id ?? drawn;
      return { kind: "write", spec: { uuid }, labels: { [LABEL_CLUSTER_UUID]: uuid } };
    },
  });
}
