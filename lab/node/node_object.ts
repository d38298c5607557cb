// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's watch and update of the Node that a real kubelet has registered. @module */

import { readLabels, readNode, type Tree } from "../../kubernetes/objects.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import type { AdminClient } from "../kubernetes/real/admin_client.ts";
import type { NodeTable } from "../kubernetes/node_table.ts";

const ROLE = "node-role.kubernetes.io/control-plane";

/** The taints with which the kubelet registers. */
export function taintsOf(boot: Boot): Tree[] {
  return isControlPlane(boot) ? [{ key: ROLE, effect: "NoSchedule" }] : [];
}

/** Copies the machine's Node to the table that Talos watches, and sets its labels. */
export async function syncNode(boot: Boot, client: AdminClient, nodes: NodeTable): Promise<void> {
  const name = boot.kubernetes.kubeletSpec?.nodeName ?? boot.hostname;
  const [object] = await client.list(`/api/v1/nodes?fieldSelector=metadata.name=${name}`);
  if (object === undefined) return void nodes.remove(name);
  const { isReady, isUnschedulable, kubeletVersion } = readNode(object);
  const { uuid, address } = boot.core.hardware;
  nodes.register({
    name,
    machineId: uuid,
    addresses: [address],
    labels: readLabels(object),
    isControlPlane: isControlPlane(boot),
    kubeletVersion,
    osImage: `Talos (${boot.version})`,
    staticPods: [...boot.kubernetes.pods.values()],
  });
  nodes.edit(name, { isReady, unschedulable: isUnschedulable });
  const labels = { ...boot.config?.facts.nodeLabels, ...isControlPlane(boot) && { [ROLE]: "" } };
  if (Object.entries(labels).every(([key, value]) => readLabels(object)[key] === value)) return;
  await client.apply(`/api/v1/nodes/${name}`, {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name, labels },
  });
}
