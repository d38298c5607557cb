// SPDX-License-Identifier: AGPL-3.0-or-later

/** The labels and taints that Talos wants its Node to have. @module */

import { create } from "@bufbuild/protobuf";
import {
  NodeLabelSpecSpecSchema as Label,
  NodeTaintSpecSpecSchema as Taint,
} from "../../proto/gen/talos/resource/k8s_pb.ts";
import { type NodeMetadata, nodeMetadataOf } from "../../talos/config/node_metadata.ts";
import type { Boot } from "../boot/boot.ts";

const [LABELS, TAINTS] = ["NodeLabelSpecs.k8s.talos.dev", "NodeTaintSpecs.k8s.talos.dev"];

/** The control plane's taint depends on the lab's Kubernetes back end, which adds it. */
export function withoutRoleTaint(taints: NodeMetadata["taints"]): NodeMetadata["taints"] {
  return taints.filter(({ key }) => key !== "node-role.kubernetes.io/control-plane");
}

/** The labels and taints of the active configuration, without the control plane's taint. */
export function wantedMetadataOf({ config }: Boot): NodeMetadata {
  const { labels, taints } = nodeMetadataOf(config?.documents ?? []);
  return { labels, taints: withoutRoleTaint(taints) };
}

/** Publishes the NodeLabelSpecs and NodeTaintSpecs of the active configuration. */
export function publishNodeSpecs(boot: Boot): void {
  const { resources } = boot;
  const { labels, taints } = wantedMetadataOf(boot);
  for (const [key, value] of Object.entries(labels)) {
    resources.put(LABELS, key, Label, create(Label, { key, value }));
  }
  for (const taint of taints) resources.put(TAINTS, taint.key, Taint, create(Taint, taint));
  const wanted = { [LABELS]: Object.keys(labels), [TAINTS]: taints.map(({ key }) => key) };
  for (const [type, keys] of Object.entries(wanted)) {
    for (const { metadata: { id } } of resources.state.snapshot({ namespace: "k8s", type })) {
      if (!keys.includes(id)) resources.remove(type, id);
    }
  }
}
