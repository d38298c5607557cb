// SPDX-License-Identifier: AGPL-3.0-or-later

/** Nodes and pods as the Kubernetes API shows them, for the tests of a node's workloads. @module */

import type { Tree } from "../../adapters/kubernetes/objects.ts";

/** A time, in seconds since 1970. */
export function at(second: number): string {
  return new Date(second * 1000).toISOString();
}

/** How a node differs from one with 2 CPUs, 4 GiB and the label `disk=ssd`. */
export interface NodeFields {
  readonly labels?: Tree;
  readonly allocatable?: Tree;
  readonly taints?: readonly Tree[];
  readonly unschedulable?: boolean;
}

/** A ready node. */
export function nodeOf(name: string, fields: NodeFields = {}): Tree {
  const { labels = { disk: "ssd" }, allocatable, ...spec } = fields;
  const capacity = { cpu: "2", memory: "4Gi", pods: "110" };
  return {
    metadata: { name, labels },
    spec,
    status: { capacity, allocatable: { ...capacity, ...allocatable } },
  };
}

/** How a pod differs from a ready replica of the Deployment "web" that requests 1 GiB. */
export interface PodFields {
  readonly kind?: string;
  readonly owner?: string;
  readonly memory?: string;
  readonly createdAt?: number;
  readonly container?: Tree;
  readonly spec?: Tree;
  readonly status?: Tree;
}

/** A pod in the namespace "shop". */
export function podOf(name: string, nodeName: string, fields: PodFields = {}): Tree {
  const { kind = "ReplicaSet", owner = "web-1", memory = "1Gi", createdAt = 1 } = fields;
  return {
    metadata: {
      namespace: "shop",
      name,
      uid: name,
      creationTimestamp: at(createdAt),
      labels: { "pod-template-hash": owner.split("-")[1] },
      ownerReferences: [{ kind, name: owner, controller: true }],
    },
    spec: {
      nodeName,
      containers: [{ name: "main", resources: { requests: { memory } }, ...fields.container }],
      ...fields.spec,
    },
    status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }], ...fields.status },
  };
}
