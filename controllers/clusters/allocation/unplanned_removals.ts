// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether the removals of a protected cluster that have no consent are a scale-down, or need
 * an approval. It judges their effect, whichever request has caused them.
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
import { codeOf } from "../../../lib/base/errors.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../../resources/cluster/deletion_protection.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import {
  lacksConsent,
  type RemovalVerdict,
  verdictOf,
  type WipeConsent,
  withWipeRecord,
} from "../../../resources/cluster/wipe_consent.ts";
import {
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  MachineRequest,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import { RISK_POLICY_ID, RiskAcknowledgement, RiskPolicy } from "../../../resources/risk/risk.ts";
import { findHeldRemovals } from "../../safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../safety/risk_decision.ts";
import type { NodePort } from "./node_port.ts";
import { isReleased } from "../../../resources/cluster/release.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  isRegistered,
  isResized,
  losesTooMany,
  mayHaveData,
  readSetLosses,
  type SetLosses,
} from "./counted_removals.ts";

/** In a protected cluster, a removal without a plan waits this long for further ones. @limit Rollouts */
const FURTHER_DELETIONS_MS = 30_000;

/** Terraform runs ten deletions at once and waits for them, so it may have more in its queue. */
const MANY = 10;

type WipeRecord = WipeConsent | RemovalVerdict;

/** The state of one cluster. */
export interface RemovalFacts extends Moment {
  readonly cluster: string;
  readonly isProtected: boolean;
  /** The sets of the removals, unless they are being deleted, which has needed its own consent. */
  readonly sets: readonly SetLosses[];
  /** The MachineSetNodes whose removal has no consent. */
  readonly removals: readonly Metadata[];
  /** The records of the removals that are not judged, by machine. */
  readonly settled: ReadonlyMap<string, WipeRecord>;
  /** The machines that could still stay. Any other leaves because its request is deleted. */
  readonly cancelable: ReadonlySet<string>;
  /** The IDs of the approved risks. */
  readonly approved: readonly string[];
}

/** The next record of each removal. One without a record waits only in a protected cluster. */
export interface RemovalDecision {
  readonly records: ReadonlyMap<string, WipeRecord | undefined>;
  readonly retryAfterMs?: number;
}

/** Decides on all removals of a cluster together. */
export function planUnplannedRemovals(facts: RemovalFacts): RemovalDecision {
  const { cluster, isProtected, sets, removals, settled, cancelable, approved } = facts;
  const isApproved = findHeldRemovals(removals).some(({ risk }) =>
    approved.includes(riskIdOf(cluster, risk))
  );
  const isOf = ({ set }: SetLosses, { labels }: Metadata) => labels[LABEL_MACHINE_SET] === set.id;
  const judged = removals.filter((node) => isProtected && sets.some((set) => isOf(set, node)));
  const records = new Map<string, WipeRecord | undefined>(
    removals.map(({ id }) => [id, undefined]),
  );
  for (const node of judged) {
    const isGranted = isApproved && verdictOf(node) === "held";
    records.set(node.id, isGranted ? "approval" : settled.get(node.id));
  }
  const open = judged.filter(({ id }) => records.get(id) === undefined);
  const deleted = open.filter((node) => !isResized(node) && cancelable.has(node.id));
  const isHeld = open.some((node) => verdictOf(node) === "held") || deleted.length >= MANY ||
    sets.some((set) => {
      const leaving = open.filter((node) => isOf(set, node));
      return leaving.length > 0 && losesTooMany(set, leaving);
    });
  const leftMs = deleted.filter((node) => verdictOf(node) === undefined).reduce(
    (most, { updated }) =>
      // The absolute value keeps a clock that was set back from blocking the removal.
      Math.max(most, FURTHER_DELETIONS_MS - Math.abs(listenedMs(facts, instantMs(updated)))),
    0,
  );
  for (const node of open) {
    records.set(node.id, isHeld ? "held" : leftMs > 0 ? verdictOf(node) : "scale-down");
  }
  return { records, ...!isHeld && leftMs > 0 && { retryAfterMs: leftMs } };
}

/**
 * Whether a machine leaves because the request that its own set has made is deleted, and is the only
 * one that the set loses. The set then asks the provider for another, so this replaces the machine.
 */
function isRequestedAgain(state: StateView, node: Metadata, { set, counted }: SetLosses): boolean {
  const id = peekResource(state, Link, node.id)?.metadata.labels[LABEL_MACHINE_REQUEST] ?? "";
  const request = peekResource(state, MachineRequest, id)?.metadata;
  const isDeleted = [request, peekResource(state, MachineRequestStatus, id)?.metadata]
    .some((each) => each?.phase === "tearingDown");
  return isDeleted && request?.labels[LABEL_MACHINE_REQUEST_SET] === set.id && !isResized(node) &&
    verdictOf(node) !== "held" && counted.every(({ machine }) => machine === node.id) &&
    listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.id })
      .every(({ metadata }) => metadata.id === node.id || !lacksConsent(metadata));
}

function findSettled(
  state: StateView,
  metadata: Metadata,
  losses: SetLosses,
): WipeRecord | undefined {
  const { id } = metadata;
  const request = peekResource(state, NodeForceDestroyRequest, id);
  if (isReleased(request, { metadata }, peekResource(state, ClusterMachine, id))) return "release";
  if (!mayHaveData(state, id)) return "no-data";
  // The deletion of its Link has taken the machine already, and was judged then. It still counts.
  if (!isRegistered(state, id)) return "scale-down";
  return isRequestedAgain(state, metadata, losses) ? "scale-down" : undefined;
}

function readFacts(state: StateView, cluster: string, port: NodePort, clock: Clock): RemovalFacts {
  const labels = { [LABEL_CLUSTER]: cluster };
  const moment = momentOf(clock);
  const removals = listResources(state, MachineSetNode, labels).map(({ metadata }) => metadata)
    .filter(lacksConsent);
  const isProtected = protectsMachines(
    peekResource(state, Cluster, cluster)?.metadata,
    peekResource(state, RiskPolicy, RISK_POLICY_ID),
  );
  const judged = isProtected ? removals : [];
  const ofSets = Map.groupBy(judged, (node) => node.labels[LABEL_MACHINE_SET] ?? "");
  const sets = [...ofSets.keys()].flatMap((id) => {
    const set = peekResource(state, MachineSet, id)?.metadata;
    return set?.phase === "running" ? readSetLosses(state, set, clock) : [];
  });
  return {
    ...moment,
    cluster,
    isProtected,
    sets,
    removals,
    settled: new Map(sets.flatMap((losses) =>
      (ofSets.get(losses.set.id) ?? []).flatMap((node) => {
        const record = findSettled(state, node, losses);
        return record === undefined ? [] : [[node.id, record] as const];
      })
    )),
    cancelable: port.listCancelable(judged),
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
        return lacksConsent(node) ? [cluster] : ifBusy(cluster);
      }],
      [Cluster, ({ id }) => ifBusy(id)],
      [MachineSet, ofCluster],
      [RiskAcknowledgement, ofCluster],
      [RiskPolicy, () => busy],
      [NodeForceDestroyRequest, () => busy],
      [Link, ({ phase }) => phase === "running" ? [] : busy],
    ],
    async reconcile(cluster) {
      const facts = readFacts(state, cluster, nodes, clock);
      const { records, retryAfterMs } = planUnplannedRemovals(facts);
      if (records.size > 0) busy.add(cluster);
      else busy.delete(cluster);
      // The writes of one tick share a commit, so an approval reaches all of its machines or none.
      await allFinished([...records].flatMap(([id, record]) => {
        const node = peekResource(state, MachineSetNode, id);
        if (node === undefined || verdictOf(node.metadata) === record) return [];
        const { annotations } = withWipeRecord(node.metadata, record);
        return nodes.edit(node, { annotations }).catch((error) => {
          // A node without a machine is gone at once.
          if (codeOf(error) !== "notFound") throw error;
        });
      }));
      return retryAfterMs;
    },
  };
}
