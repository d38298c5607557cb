// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the Talos nodes that Kubernetes knows. Cluster discovery can be off, and a node that cannot
 * reach the discovery service lists only itself.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { asText, asTrees, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  type ConfiguredNode,
  type KubernetesAccess,
  listCollection,
  listerOfNode,
} from "./kubernetes_client.ts";

/** A Node of Kubernetes. */
export interface KubernetesNode {
  readonly name: string;
  readonly addresses: readonly string[];
}

function talosNodesOf(nodes: readonly Tree[]): KubernetesNode[] {
  return nodes.filter(({ status }) =>
    /talos|orchestra/i.test(asText(valueAt(status, "nodeInfo", "osImage")))
  )
    .map(({ metadata, status }) => ({
      name: asText(valueAt(metadata, "name")),
      addresses: asTrees(valueAt(status, "addresses")).filter(({ type }) =>
        asText(type).endsWith("IP")
      ).map(({ address }) => asText(address)),
    }));
}

/**
 * Asks the API server of a node, or that of a kubeconfig. Returns `undefined` if there is none, if it
 * does not answer, or if the kubeconfig belongs to another cluster.
 */
export async function listKubernetesNodes(
  node: ConfiguredNode & { readonly nodename?: string },
  kubeconfig?: KubernetesAccess,
): Promise<KubernetesNode[] | undefined> {
  try {
    if (kubeconfig === undefined) return talosNodesOf(await listerOfNode(node)("/api/v1/nodes"));
    const nodes = talosNodesOf(await listCollection(kubeconfig, "/api/v1/nodes"));
    return nodes.some(({ name }) => name === node.nodename) ? nodes : undefined;
  } catch (error) {
    // A firewall may allow only the Talos API. The server lists the Nodes again before the unlock.
    if (codeOf(error) === undefined) throw error;
  }
}
