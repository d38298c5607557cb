// SPDX-License-Identifier: AGPL-3.0-or-later

/** What `batuta apply` stores in the simulated Kubernetes API: a Lease, annotations and taints. @module */

import { asText, asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { ClusterRecords, StoredLease } from "../../../cli/apply/ports.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { deliver, type Network } from "../server/network.ts";
import type { Ports } from "../server/ports.ts";
import type { World } from "../world/world.ts";

const CONFLICT = new CodedError("conflict", "the object has been modified");
const NO_NODE = new CodedError("notFound", "The node does not exist");

/** They outlive each process. */
export interface ApiObjects {
  lease: StoredLease | undefined;
  /** By the name of the Node. */
  readonly annotations: Map<string, Record<string, string>>;
  taints: Map<string, readonly Tree[]>;
}

function hasApi(world: World): boolean {
  return world.hasApi &&
    world.machines.some(({ isReachable, components }) => isReachable && components?.servesApi);
}

function callApi<T>(network: Network, kind: "read" | "write", does: () => T): Promise<T> {
  return deliver(network, kind, 0, does, () => hasApi(network.world));
}

/** The calls of one process for the Lease and the marks. */
export function recordsOf(network: Network, objects: ApiObjects): ClusterRecords {
  const { world, oracle } = network;
  return {
    readLease: () => callApi(network, "read", () => objects.lease),
    writeLease(lease) {
      const summaryOf = (one?: StoredLease): string =>
        JSON.stringify([one?.holder, one?.annotations]);
      // Renewals would outnumber all other writes, and a kill at one is a kill at a random time.
      const isRenewal = summaryOf(lease) === summaryOf(objects.lease);
      return callApi(network, isRenewal ? "read" : "write", () => {
        if (lease.version !== (objects.lease?.version ?? "")) throw CONFLICT;
        if (!isRenewal) world.note(`Lease ${summaryOf(lease)}`);
        return objects.lease = { ...lease, version: String(Number(lease.version) + 1) };
      });
    },
    listNodes: () =>
      callApi(
        network,
        "read",
        () =>
          [...world.nodes.values()].map(({ machine: { nodeName: name }, isCordoned }) => (
            { name, isCordoned, annotations: objects.annotations.get(name) ?? {} }
          )),
      ),
    patchNode: (name, { annotations, isCordoned }) =>
      callApi(network, "write", () => {
        const node = world.findNode(name);
        if (node === undefined) throw NO_NODE;
        const merged = Object.entries({ ...objects.annotations.get(name), ...annotations })
          .flatMap(([key, value]) => value === null ? [] : [[key, value] as const]);
        objects.annotations.set(name, Object.fromEntries(merged));
        world.note(`annotate ${node.machine.id} ${JSON.stringify(annotations)}`);
        if (isCordoned === undefined || isCordoned === node.isCordoned) return;
        if (isCordoned) oracle.judge("cordon", node.machine, world.nowMs);
        else oracle.judgeUncordon(node.machine);
        node.isCordoned = isCordoned;
        node.cordonedMs = isCordoned ? world.nowMs : undefined;
      }),
  };
}

/** Adds the taints to the calls of one process. */
export function withTaints(
  plain: Ports["kubernetes"],
  network: Network,
  objects: ApiObjects,
): Ports["kubernetes"] {
  const { world } = network;
  const tainted = (node: Tree): Tree => {
    const taints = objects.taints.get(asText(valueAt(node, "metadata", "name"))) ?? [];
    return { ...node, spec: { ...asTree(node.spec), taints } };
  };
  return {
    ...plain,
    async list(target, path) {
      const items = await plain.list(target, path);
      return path === "/api/v1/nodes" ? items.map(tainted) : items;
    },
    readNodeMetadata: (_target, name) =>
      callApi(network, "read", () => {
        const [labels, taints = []] = [world.findNode(name)?.labels, objects.taints.get(name)];
        return labels && { name, resourceVersion: "", labels, taints };
      }),
    patchNodeMetadata: (_target, { name, labels, taints }) =>
      callApi(network, "write", () => {
        const node = world.findNode(name);
        if (node === undefined) throw NO_NODE;
        node.labels = { ...node.labels, ...labels };
        objects.taints.set(name, taints);
      }),
  };
}
