// SPDX-License-Identifier: AGPL-3.0-or-later

/** Kubernetes objects in the namespace `shop`, for tests of drains. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";

/** How a pod differs from a ready replica. */
export interface PodFields {
  /** The kind of its controller; empty for none. */
  readonly kind?: string;
  readonly isReady?: boolean;
  readonly isTerminating?: boolean;
  readonly createdMs?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly spec?: Tree;
}

/** The pod `web-1` belongs to the workload `web`. Without a node, it is unschedulable. */
export function podObject(name: string, node: string, fields: PodFields = {}): Tree {
  const { kind = "ReplicaSet", isReady = node !== "", isTerminating, labels, spec } = fields;
  const app = name.replace(/-\d+$/, "");
  return {
    metadata: {
      namespace: "shop",
      name,
      uid: name,
      creationTimestamp: new Date(fields.createdMs ?? 0).toISOString(),
      labels: labels ?? { app },
      ownerReferences: kind === "" ? [] : [{ kind, name: app, uid: app, controller: true }],
      ...isTerminating && { deletionTimestamp: "2026-01-01T00:00:00Z" },
    },
    spec: { nodeName: node, ...spec },
    status: {
      phase: node === "" ? "Pending" : "Running",
      conditions: [
        { type: "Ready", status: isReady ? "True" : "False" },
        { type: "PodScheduled", status: node === "" ? "False" : "True" },
      ],
    },
  };
}

/** A ready node with four CPUs. */
export function nodeObject(name: string, unschedulable = false): Tree {
  const conditions = [{ type: "Ready", status: "True" }];
  return {
    metadata: { name },
    spec: { unschedulable },
    status: { conditions, allocatable: { cpu: "4", pods: "110" } },
  };
}

/** The PodDisruptionBudget of a workload. */
export function budgetObject(app: string, disruptionsAllowed: number): Tree {
  return {
    metadata: { namespace: "shop", name: app },
    spec: { selector: { matchLabels: { app } } },
    status: { disruptionsAllowed },
  };
}
