// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Which of the machines that leave a set may go now, as its delete strategy says.
 *
 * It follows from the state alone: whoever decides for another machine of the set at the same moment
 * comes to the same order.
 *
 * @module
 */

import type { Resource } from "../../cosi/resource.ts";
import type { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import type { MachineSet } from "../../resources/cluster/machine_set.ts";
import type { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { parallelismOf } from "../rollout/parallelism.ts";
import { listed } from "./listed.ts";

/** How many machines may leave at once; `undefined` where nobody set a limit. */
export function leaveLimit(
  { metadata, spec }: Resource<typeof MachineSet>,
): number | undefined {
  // A set that goes as a whole has nothing left to spare.
  if (metadata.phase !== "running") return undefined;
  return parallelismOf(spec.deleteStrategy, spec.deleteStrategyConfig);
}

/** Whether a machine may leave its set now. */
export function mayLeave(
  id: string,
  limit: number,
  nodes: readonly Resource<typeof MachineSetNode>[],
  machines: readonly Resource<typeof ClusterMachine>[],
): boolean {
  const leaving = new Set(
    machines.filter(({ metadata }) => metadata.phase === "tearingDown")
      .map(({ metadata }) => metadata.id),
  );
  if (leaving.has(id)) return true;
  const members = new Set(machines.map(({ metadata }) => metadata.id));
  const waiting = nodes
    .filter(({ metadata }) => metadata.phase === "tearingDown" && members.has(metadata.id))
    .map(({ metadata }) => metadata.id)
    .filter((other) => !leaving.has(other))
    .toSorted();
  return waiting.indexOf(id) < limit - leaving.size;
}

/**
 * Why a control plane has to stay: all that are to replace it are still to join. Once one of them is
 * in the cluster, etcd itself keeps its last member until the next one runs.
 */
export function whyNoSuccessor(
  id: string,
  nodes: readonly Resource<typeof MachineSetNode>[],
  machines: readonly Resource<typeof ClusterMachine>[],
): string | undefined {
  const members = new Set(
    machines.filter(({ metadata }) => metadata.phase === "running").map(({ metadata }) =>
      metadata.id
    ),
  );
  const staying = nodes.filter(({ metadata }) => metadata.phase === "running");
  if (!members.has(id) || staying.length === 0) return undefined;
  if (staying.some(({ metadata }) => members.has(metadata.id))) return undefined;
  return `etcd would be lost, because no control plane that is to stay has joined: ${
    listed(staying)
  }; ` +
    "connect one, or add another machine to the set";
}
