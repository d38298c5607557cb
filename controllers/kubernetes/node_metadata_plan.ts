// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which labels and taints the server changes on a worker's Node.
 *
 * As in Talos, a key is owned once the Node lacks it or has the wanted value. Ownership is stored
 * before the call, and not on the Node, whose kubelet could claim the keys of others.
 *
 * @module
 */

import { alignedPauseMs } from "../../lib/base/clock.ts";
import type { Reason } from "../../lib/base/reason.ts";
import type { Wait, Write } from "../../lib/cosi/plan.ts";
import type { LabelsAndTaints } from "../../adapters/kubernetes/node_metadata.ts";
import { asText, type Tree } from "../../adapters/kubernetes/objects.ts";
import type { MachineDisruptionSpec } from "../../proto/gen/batuta/disruption_pb.ts";
import type { NodeMetadataStatus } from "../../resources/kubernetes/nodes.ts";
import { KubernetesReason } from "../../resources/reasons/kubernetes.ts";
import {
  formatTaint,
  isEvicting,
  type NodeMetadata,
  type Taint,
} from "../../talos/config/node_metadata.ts";
import { findDisruptionWait, nodeChangeIdOf } from "../safety/guards/operation_ids.ts";
import { heldTaintRisk } from "../safety/risk/held_taints.ts";
import { type Acceptance, findRiskHold } from "../safety/risk_decision.ts";

/** The inputs of the plan. */
export interface NodeMetadataFacts {
  readonly wanted: NodeMetadata;
  /** The wanted taints that no risk check has seen, without secrets. */
  readonly unplanned: readonly Taint[];
  /** False until the next configuration change after a server upgrade or an adoption. */
  readonly setsLabels: boolean;
  readonly node: LabelsAndTaints;
  readonly owned: {
    readonly labels: string[];
    readonly taints: string[];
    readonly disruptionTicket: string;
  };
  readonly acceptance: Acceptance;
  readonly disruption: MachineDisruptionSpec | undefined;
  /** Why the Node may not be changed now. */
  readonly writeBlocker: Wait["reason"] | undefined;
  /** Why no drain may start now. */
  readonly drainBlocker: Reason | undefined;
  readonly nowMs: number;
}

/** The interval at which a change by somebody else is noticed, in ms. */
const RESYNC_MS = 60_000;
/** The delay before the Node is read again after a change, which a webhook may undo, in ms. */
const CONFIRM_MS = 1_000;

function isSame(present: Tree, { key, value, effect }: Taint): boolean {
  return present.key === key && asText(present.value) === value && present.effect === effect;
}

/** Kubernetes allows one taint for each key and effect. */
function idOf({ key, effect }: Tree | Taint): string {
  return `${key}:${effect}`;
}

function planLabels({ wanted, node, owned, setsLabels }: NodeMetadataFacts) {
  const present = (key: string) => node.labels[key] ?? null;
  const desired = (key: string) => wanted.labels[key] ?? null;
  const { own = [], foreign = [] } = Object.groupBy(
    setsLabels ? Object.keys(wanted.labels) : [],
    (key) =>
      owned.labels.includes(key) || [null, desired(key)].includes(present(key)) ? "own" : "foreign",
  );
  const keys = [...new Set([...own, ...owned.labels.filter((key) => present(key) !== null)])];
  const changes = keys.filter((key) => present(key) !== desired(key))
    .map((key) => [key, desired(key)] as const);
  return { keys, foreign, changes };
}

function planTaints(facts: NodeMetadataFacts) {
  const { wanted, unplanned, node, owned } = facts;
  const isOwned = (taint: Tree | Taint) => owned.taints.includes(idOf(taint));
  const isSet = (taint: Taint) => node.taints.some((present) => isSame(present, taint));
  const foreign = wanted.taints.filter((taint) =>
    !isOwned(taint) && !isSet(taint) && node.taints.some(({ key }) => key === taint.key) &&
    !node.taints.some((present) => present.key === taint.key && isOwned(present))
  );
  const ours = wanted.taints.filter((taint) => !foreign.includes(taint));
  const absent = unplanned.filter(({ key }) =>
    ours.some((taint) => taint.key === key && !isSet(taint))
  );
  const { held, ...release } = planRelease(absent.filter((taint) => !isOwned(taint)), facts);
  const due = ours.filter((taint) => !held.some(({ key }) => key === taint.key));
  const kept = node.taints.filter((present) =>
    !isOwned(present) || due.some((taint) => isSame(present, taint))
  );
  const added = due.filter((taint) => !kept.some((present) => idOf(present) === idOf(taint)));
  return {
    keys: [...new Set([...due, ...node.taints.filter(isOwned)].map(idOf))],
    foreign: foreign.map(({ key }) => key),
    list: [...kept, ...added.map((taint) => ({ ...taint }))],
    isChanged: added.length > 0 || kept.length < node.taints.length,
    held: held.map(formatTaint),
    waiting: release.waiting,
    // The node stays cordoned until it has the taint.
    operationId: release.operationId || (added.some(isEvicting) ? owned.disruptionTicket : ""),
  };
}

/** An unplanned taint waits for its acknowledgement, and one with NoExecute then for a drain. */
function planRelease(taints: readonly Taint[], facts: NodeMetadataFacts) {
  const { acceptance, owned, disruption, drainBlocker, nowMs } = facts;
  const riskOf = (taint: Taint) => findRiskHold([heldTaintRisk(formatTaint(taint))], acceptance);
  const needsDrain = taints.some((taint) => isEvicting(taint) && riskOf(taint) === undefined);
  const operationId = needsDrain && !drainBlocker
    ? owned.disruptionTicket || nodeChangeIdOf(nowMs)
    : "";
  const waitOf = (taint: Taint) =>
    riskOf(taint) ??
      (isEvicting(taint) ? drainBlocker ?? findDisruptionWait(disruption, operationId) : undefined);
  return { operationId, held: taints.filter(waitOf), waiting: taints.map(waitOf).find(Boolean) };
}

/** Plans the next change of a Node. */
export function planNodeMetadata(
  facts: NodeMetadataFacts,
): Write<typeof NodeMetadataStatus, LabelsAndTaints> {
  const { node, owned } = facts;
  const [labels, taints] = [planLabels(facts), planTaints(facts)];
  const foreign = [...labels.foreign, ...taints.foreign];
  const waiting = taints.waiting ??
    (foreign.length > 0 && KubernetesReason.NodeMetadataConflict(node.name, foreign.join(", ")));
  const plan = {
    kind: "write",
    spec: {
      labels: labels.keys,
      taints: taints.keys,
      heldTaints: taints.held,
      disruptionTicket: taints.operationId,
    },
    ...waiting && { waiting },
  } as const;
  const isStored = labels.keys.every((key) => owned.labels.includes(key)) &&
    taints.keys.every((key) => owned.taints.includes(key));
  if (!isStored) return { ...plan, retryAfterMs: 0 };
  if (labels.changes.length === 0 && !taints.isChanged) {
    return { ...plan, retryAfterMs: alignedPauseMs(facts.nowMs, RESYNC_MS) };
  }
  if (facts.writeBlocker) return { ...plan, waiting: facts.writeBlocker, retryAfterMs: RESYNC_MS };
  const action = { ...node, labels: Object.fromEntries(labels.changes), taints: taints.list };
  return { ...plan, action, retryAfterMs: CONFIRM_MS };
}
