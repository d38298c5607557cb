// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk that the pending configurations of a cluster leave a workload no room. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type { Placement } from "../../../adapters/kubernetes/placement_objects.ts";
import { placementRisk } from "../config_risk/placement_hold.ts";
import {
  predictNode,
  type SchedulingChange,
  schedulingChangeOf,
} from "../config_risk/scheduling.ts";
import { findMisfits } from "../evidence/misfits.ts";
import { type PlacementPorts, readSharedPlacement } from "../evidence/shared_placement.ts";
import type { LocatedRisk } from "../risk_decision.ts";
import {
  findReadyApi,
  listPendingNodes,
  type PendingNode,
  type PendingNodeReader,
} from "./pending_nodes.ts";
import { findLostTopologies } from "../evidence/topology.ts";

/** The pending change of one machine. */
export type PendingPlacement = SchedulingChange & Omit<PendingNode, "addresses">;

const MAX_NAMED = 5;

/** Runs the check. Kubernetes is called only if a pending change concerns placement. */
export async function readPlacementRisks(
  ports: PlacementPorts,
  cluster: string,
  reader: PendingNodeReader,
  signal: AbortSignal,
): Promise<{ changes: PendingPlacement[]; risks: LocatedRisk[]; isUnknown?: boolean }> {
  const changes = await listPendingNodes(
    cluster,
    reader,
    ({ applied, wanted }) => schedulingChangeOf(applied.scheduling, wanted.scheduling),
  );
  const known = changes.filter(({ node }) => node !== "");
  if (known.length === 0) return { changes, risks: [] };
  const target = await findReadyApi(cluster, reader);
  const placement = target
    ? await readSharedPlacement(ports, target, signal)
    : "the Kubernetes API is not ready";
  if (typeof placement !== "string") {
    return { changes, risks: findPlacementRisks(known, placement) };
  }
  const message = `it is unknown whether the workloads still fit on the nodes: ${placement}`;
  const risks = known.filter(({ onlyAddsLabels }) => !onlyAddsLabels).map((change) => ({
    // The change may be the fix of a cluster that is down.
    risk: { ...placementRisk(change, message), isAccepted: target === undefined },
    machines: [change.machine],
  }));
  return { changes, risks, isUnknown: true };
}

/** A change that takes a workload's room on one node is a risk on all machines that get it. */
export function findPlacementRisks(
  changes: readonly PendingPlacement[],
  placement: Placement,
): LocatedRisk[] {
  const nodes = new Map(placement.nodes.map((node) => [node.name, node]));
  const predicted = changes.flatMap((change) => {
    const node = nodes.get(change.node);
    return node === undefined ? [] : predictNode(node, change);
  });
  const lost = findMisfits(placement, predicted);
  const misfits = [
    ...lost,
    ...findLostTopologies(placement, predicted)
      .filter(({ workload }) => !lost.some((each) => each.workload === workload)),
  ];
  return [...Map.groupBy(changes, ({ key }) => key)].flatMap(([key, same]) => {
    const changed = new Set(same.map(({ node }) => node));
    const losses = misfits.filter(({ nodes }) => nodes.some((name) => changed.has(name)))
      .map(({ message }) => message).sort();
    return losses.length === 0 ? [] : {
      risk: placementRisk({ key }, `after the change, ${listedNames(losses, MAX_NAMED)}`),
      machines: same.map(({ machine }) => machine),
    };
  });
}
