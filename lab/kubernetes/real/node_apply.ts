// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends Talos's update of a Node's labels and taints to a real API server. @module */

import { isDeepStrictEqual } from "node:util";
import {
  asText,
  asTree,
  readLabels,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import type { NodeMetadata } from "../../../talos/config/node_metadata.ts";
import { applyNodeMetadata, readTaints } from "../node_apply.ts";
import type { AdminClient } from "./admin_client.ts";

const [OWNED_LABELS, OWNED_TAINTS] = ["talos.dev/owned-labels", "talos.dev/owned-taints"];

/** Updates a Node object that has just been read, unless NodeRestriction would refuse that. */
export async function applyToRealNode(
  client: AdminClient,
  node: Tree,
  wanted: NodeMetadata,
  isControlPlane: boolean,
): Promise<void> {
  const { name, resourceVersion, annotations } = asTree(node.metadata);
  const keysOf = (annotation: string): string[] =>
    JSON.parse(asText(valueAt(annotations, annotation)) || "[]");
  const before = {
    labels: readLabels(node),
    taints: readTaints(node),
    ownedLabels: keysOf(OWNED_LABELS),
    ownedTaints: keysOf(OWNED_TAINTS),
  };
  const after = applyNodeMetadata(before, wanted, isControlPlane);
  if (isDeepStrictEqual(before, after)) return;
  await client.merge(`/api/v1/nodes/${name}`, {
    metadata: {
      resourceVersion,
      labels: {
        ...Object.fromEntries(before.ownedLabels.map((key) => [key, null])),
        ...after.labels,
      },
      annotations: {
        [OWNED_LABELS]: JSON.stringify(after.ownedLabels),
        [OWNED_TAINTS]: JSON.stringify(after.ownedTaints),
      },
    },
    spec: { taints: after.taints },
  });
}
