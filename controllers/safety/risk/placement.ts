// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk that the pending configurations of a cluster leave a workload no room. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { group, lookup, quiet, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { Placement } from "../../../adapters/kubernetes/placement_objects.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { findSchedulingChange } from "../config_risk/machine_facts.ts";
import { NODE_SOURCES, readNodeFacts } from "../config_risk/node_facts.ts";
import { placementRisk } from "../config_risk/placement_hold.ts";
import { predictNode, type SchedulingChange } from "../config_risk/scheduling.ts";
import { findMisfits } from "../evidence/misfits.ts";
import { type PlacementPorts, readSharedPlacement } from "../evidence/shared_placement.ts";
import type { LocatedRisk } from "../risk_decision.ts";

/** The pending change of one machine. */
export interface PendingPlacement extends SchedulingChange {
  readonly machine: string;
  /** Empty if the machine has no Node yet. */
  readonly node: string;
}

const SOURCES = {
  found: lookup(ClusterMachine, ClusterMachineConfigStatus, ClusterStatus),
  node: NODE_SOURCES,
  ...KUBERNETES_TARGET_INPUTS,
};

/** Lets a `gather` call {@linkcode readPlacementRisks}. */
export const PLACEMENT_SOURCES = unread(quiet(group(SOURCES)));

type Reader = ReaderOf<typeof SOURCES>;

const MAX_NAMED = 5;

/** Runs the check. Kubernetes is called only if a pending change concerns placement. */
export async function readPlacementRisks(
  ports: PlacementPorts,
  cluster: string,
  reader: Reader,
  signal: AbortSignal,
): Promise<{ changes: PendingPlacement[]; risks: LocatedRisk[]; isUnknown?: boolean }> {
  const changes = await listChanges(cluster, reader);
  const known = changes.filter(({ node }) => node !== "");
  if (known.length === 0) return { changes, risks: [] };
  const isUp = (await reader.find(ClusterStatus, cluster))?.spec.kubernetesAPIReady === true;
  const target = isUp ? await findKubernetesTarget(cluster, reader) : undefined;
  const placement = target
    ? await readSharedPlacement(ports, target, signal)
    : "the Kubernetes API is not ready";
  if (typeof placement !== "string") {
    return { changes, risks: findPlacementRisks(known, placement) };
  }
  const message = `it is unknown whether the workloads still fit on the nodes: ${placement}`;
  const risks = known.filter(({ onlyAddsLabels }) => !onlyAddsLabels).map((change) => ({
    // The change may be the fix of a cluster that is down.
    risk: { ...placementRisk(change, message), isAccepted: !isUp },
    machines: [change.machine],
  }));
  return { changes, risks, isUnknown: true };
}

async function listChanges(cluster: string, reader: Reader): Promise<PendingPlacement[]> {
  const changes: PendingPlacement[] = [];
  const members = await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  for (const member of members) {
    const { id } = member.metadata;
    const config = await reader.find(ClusterMachineConfig, id);
    const change = findSchedulingChange(config, await reader.find(ClusterMachineConfigStatus, id));
    await longLoops.pause();
    if (change === undefined) continue;
    const isLeaving = isBeingRemoved(
      member.metadata,
      (await reader.find(MachineSetNode, id))?.metadata,
    );
    const node = isLeaving ? "" : (await readNodeFacts(member, reader)).name;
    changes.push({ ...change, machine: id, node });
  }
  return changes;
}

/** A change that takes a workload's room on one node is a risk on all machines that get it. */
export function findPlacementRisks(
  changes: readonly PendingPlacement[],
  placement: Placement,
): LocatedRisk[] {
  const nodes = new Map(placement.nodes.map((node) => [node.name, node]));
  const misfits = findMisfits(
    placement,
    changes.flatMap((change) => {
      const node = nodes.get(change.node);
      return node === undefined ? [] : predictNode(node, change);
    }),
  );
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
