// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether the unplanned removals of a protected cluster are a scale-down, or need an approval.
 *
 * Clients such as Terraform delete a cluster node by node, and each deletion alone looks like a
 * scale-down. So a removal starts only when no further one has arrived for a while. A smaller size
 * names its whole loss at once, and is judged without that wait. The decision is stored on the nodes,
 * and a hold lasts also if the removals no longer meet its condition: canceling one of them must not
 * start the others.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { allFinished } from "../../../lib/base/awaitable.ts";
import { listenedMs, type Moment, momentOf } from "../../../lib/base/listening.ts";
import type { Reconciler, Watch } from "../../../lib/cosi/engine/reconciler.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../../resources/cluster/deletion_protection.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  type UnplannedStage,
  unplannedStageOf,
  withUnplannedStage,
} from "../../../resources/cluster/node_removal.ts";
import {
  ANNOTATION_SCALED_DOWN,
  LABEL_CLUSTER,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { RISK_POLICY_ID, RiskAcknowledgement, RiskPolicy } from "../../../resources/risk/risk.ts";
import { findHeldRemovals } from "../../safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../safety/risk_decision.ts";
import type { NodePort } from "./node_port.ts";
import { isReleased } from "../../../resources/cluster/release.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineRestoreCheck, mayBeMember } from "../../../resources/backup/restore_check.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { wasConfigured } from "../../config/install/installation_plan.ts";

/** In a protected cluster, a removal without a plan waits this long for further ones. @limit Rollouts */
const FURTHER_DELETIONS_MS = 30_000;

/** Terraform runs ten deletions at once and waits for them, so it may have more in its queue. */
const MANY = 10;

/** A sync that has written a machine set deletes its former nodes within this time, in ms. */
const SYNC_MS = 600_000;

/** The state of one cluster. */
export interface RemovalFacts extends Moment {
  readonly cluster: string;
  readonly isProtected: boolean;
  readonly sets: readonly Metadata[];
  readonly nodes: readonly Metadata[];
  /** The machines that a user has released, or that have no data. */
  readonly exempt: ReadonlySet<string>;
  /** The IDs of the approved risks. */
  readonly approved: readonly string[];
}

/** The next stage of each unplanned removal. One without a stage goes on like a planned one. */
export interface RemovalDecision {
  readonly stages: ReadonlyMap<string, UnplannedStage | undefined>;
  readonly retryAfterMs?: number;
}

/** Decides on all unplanned removals of a cluster together. */
export function planUnplannedRemovals(facts: RemovalFacts): RemovalDecision {
  const { cluster, isProtected, sets, nodes, exempt, approved } = facts;
  const isApproved = findHeldRemovals(nodes).some(({ risk }) =>
    approved.includes(riskIdOf(cluster, risk))
  );
  const lasting = new Set(sets.filter(({ phase }) => phase === "running").map(({ id }) => id));
  const unplanned = nodes.filter((node) => unplannedStageOf(node) !== undefined);
  const open = unplanned.filter((node) =>
    isProtected && lasting.has(node.labels[LABEL_MACHINE_SET] ?? "") && !exempt.has(node.id) &&
    !(isApproved && unplannedStageOf(node) === "held")
  );
  const stages = new Map<string, UnplannedStage | undefined>(
    unplanned.map(({ id }) => [id, undefined]),
  );
  const deleted = open.filter((node) => !isResized(node));
  const isHeld = open.some((node) => unplannedStageOf(node) === "held") || deleted.length >= MANY ||
    sets.some((set) => isLost(set, open, facts));
  const leftMs = deleted.filter((node) => unplannedStageOf(node) === "pending").reduce(
    (most, { updated }) =>
      // The absolute value keeps a clock that was set back from blocking the removal.
      Math.max(most, FURTHER_DELETIONS_MS - Math.abs(listenedMs(facts, instantMs(updated)))),
    0,
  );
  for (const node of open) {
    stages.set(node.id, isHeld ? "held" : leftMs > 0 ? unplannedStageOf(node) : "allowed");
  }
  return { stages, ...!isHeld && leftMs > 0 && { retryAfterMs: leftMs } };
}

/** Whether a machine of a class leaves for a smaller size, and not by its name. */
function isResized({ labels, annotations }: Metadata): boolean {
  return ANNOTATION_SCALED_DOWN in annotations && LABEL_FROM_CLASS in labels;
}

/** Whether all machines of a set leave, or at least half of the control planes. */
export function losesTooMany(
  set: Metadata,
  count: { readonly staying: number; readonly leaving: number },
): boolean {
  return count.staying <= (isControlPlane(set) ? count.leaving : 0);
}

function isLost(set: Metadata, open: readonly Metadata[], { nodes, nowMs }: RemovalFacts): boolean {
  const isMember = ({ labels }: Metadata): boolean => labels[LABEL_MACHINE_SET] === set.id;
  const leaving = open.filter(isMember);
  if (leaving.length === 0) return false;
  const writtenMs = instantMs(set.updated);
  const isOlder = ({ created }: Metadata): boolean => instantMs(created) < writtenMs;
  // A sync that trades listed machines for a class may get new ones before it deletes the old ones.
  const isTraded = nowMs - writtenMs < SYNC_MS && leaving.every(isOlder) &&
    !leaving.some(isResized);
  const staying = nodes.filter((node) =>
    isMember(node) && node.phase === "running" &&
    (!isTraded || isOlder(node) || !(LABEL_FROM_CLASS in node.labels))
  );
  return losesTooMany(set, { staying: staying.length, leaving: leaving.length });
}

/** A machine that was never configured has nothing to lose. */
export function mayHaveData(state: StateView, machine: string): boolean {
  return wasConfigured(peekResource(state, ClusterMachineConfigStatus, machine)) ||
    mayBeMember(peekResource(state, MachineRestoreCheck, machine)?.spec);
}

function readFacts(state: StateView, cluster: string, clock: Clock): RemovalFacts {
  const labels = { [LABEL_CLUSTER]: cluster };
  const nodes = listResources(state, MachineSetNode, labels).map(({ metadata }) => metadata);
  return {
    ...momentOf(clock),
    cluster,
    isProtected: protectsMachines(
      peekResource(state, Cluster, cluster)?.metadata,
      peekResource(state, RiskPolicy, RISK_POLICY_ID),
    ),
    sets: listResources(state, MachineSet, labels).map(({ metadata }) => metadata),
    nodes,
    exempt: new Set(
      nodes.filter((metadata) =>
        !mayHaveData(state, metadata.id) || isReleased(
          peekResource(state, NodeForceDestroyRequest, metadata.id),
          { metadata },
          peekResource(state, ClusterMachine, metadata.id),
        )
      ).map(({ id }) => id),
    ),
    approved: listResources(state, RiskAcknowledgement, labels)
      .flatMap(({ metadata: { id, phase } }) => phase === "running" ? id : []),
  };
}

/** Creates the reconciler. Its keys are the names of clusters. */
export function unplannedRemovalReconciler(
  state: StateView,
  { nodes, clock }: { readonly nodes: NodePort; readonly clock: Clock },
): Reconciler {
  /** The clusters with unplanned removals. Events of all others cost nothing. */
  const busy = new Set<string>();
  const ifBusy = (cluster = ""): string[] => busy.has(cluster) ? [cluster] : [];
  const ofCluster: Watch[1] = ({ labels }) => ifBusy(labels[LABEL_CLUSTER]);
  return {
    name: "cluster.UnplannedRemovals",
    watches: [
      [MachineSetNode, (node) => {
        const cluster = node.labels[LABEL_CLUSTER] ?? "";
        return unplannedStageOf(node) === undefined ? ifBusy(cluster) : [cluster];
      }],
      [Cluster, ({ id }) => ifBusy(id)],
      [MachineSet, ofCluster],
      [RiskAcknowledgement, ofCluster],
      [RiskPolicy, () => busy],
      [NodeForceDestroyRequest, () => busy],
    ],
    async reconcile(cluster) {
      const { stages, retryAfterMs } = planUnplannedRemovals(readFacts(state, cluster, clock));
      if (stages.size > 0) busy.add(cluster);
      else busy.delete(cluster);
      // The writes of one tick share a commit, so an approval reaches all of its machines or none.
      await allFinished([...stages].flatMap(([id, stage]) => {
        const node = peekResource(state, MachineSetNode, id);
        if (node === undefined || unplannedStageOf(node.metadata) === stage) return [];
        const { annotations } = withUnplannedStage(node.metadata, stage);
        return nodes.edit(node, { annotations });
      }));
      return retryAfterMs;
    },
  };
}
