// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's watch and update of the Node that a real kubelet has registered. @module */

import { isDeepStrictEqual } from "node:util";
import { readLabels, readNode } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { type NodeMetadata, nodeMetadataOf, type Taint } from "../../talos/config/node_metadata.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { readTaints } from "../kubernetes/node_apply.ts";
import type { NodeTable } from "../kubernetes/node_table.ts";
import type { AdminClient } from "../kubernetes/real/admin_client.ts";
import { applyToRealNode } from "../kubernetes/real/node_apply.ts";
import { setting } from "./settings.ts";

const ROLE = "node-role.kubernetes.io/control-plane";

/** Before KubeNodeConfig, Talos itself added the label and the taint of a control plane. */
function metadataOf(boot: Boot): NodeMetadata {
  const documents = boot.config?.documents ?? [];
  const { labels, taints } = nodeMetadataOf(documents);
  if (!isControlPlane(boot) || setting(documents, "KubeNodeConfig")) return { labels, taints };
  const isTainted = !setting(documents, "cluster.allowSchedulingOnControlPlanes");
  return {
    labels: { ...labels, [ROLE]: "" },
    taints: [...taints, ...isTainted ? [{ key: ROLE, value: "", effect: "NoSchedule" }] : []],
  };
}

/** The taints with which the kubelet registers. */
export function taintsOf(boot: Boot): Taint[] {
  return metadataOf(boot).taints.filter(({ key }) =>
    key === ROLE || talosMinor(boot.version) >= 14
  );
}

/** Copies the machine's Node to the table that Talos watches, and sets its labels and taints. */
export async function syncNode(boot: Boot, client: AdminClient, nodes: NodeTable): Promise<void> {
  const name = boot.kubernetes.kubeletSpec?.nodeName ?? boot.hostname;
  const objects = await client.list("/api/v1/nodes");
  const byName = new Map(objects.map((object) => [readNode(object).name, object]));
  for (const { spec } of nodes.list()) if (!byName.has(spec.name)) nodes.remove(spec.name);
  const object = byName.get(name);
  if (object === undefined) return;
  const { isReady, isUnschedulable: unschedulable, kubeletVersion } = readNode(object);
  const { uuid, address } = boot.core.hardware;
  const metadata = { labels: readLabels(object), taints: readTaints(object) };
  const before = nodes.find(name);
  nodes.register({
    name,
    machineId: uuid,
    addresses: [address],
    ...metadata,
    isControlPlane: isControlPlane(boot),
    kubeletVersion,
    osImage: `Talos (${boot.version})`,
    staticPods: [...boot.kubernetes.pods.values()],
  });
  if (!isDeepStrictEqual(before, { ...nodes.find(name), isReady, unschedulable })) {
    nodes.edit(name, { isReady, unschedulable, metadata });
  }
  await applyToRealNode(client, object, metadataOf(boot), isControlPlane(boot));
}
