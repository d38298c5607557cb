// SPDX-License-Identifier: AGPL-3.0-or-later

/** The inputs of the drain rule. @module */

import type { ReserveRoom } from "../../../adapters/kubernetes/room.ts";
import type {
  ClusterDrainStatusSpec,
  NodeDrain,
  RolloutWorkloads,
  TrackedWorkload,
} from "../../../proto/gen/batuta/drain_pb.ts";
import type { ClusterPods, Replica } from "./replicas.ts";

/** A node that an operation wants to change or take down. */
export interface DrainRequest {
  readonly machine: string;
  readonly node: string;
  readonly id: string;
  readonly session: string;
  /**
   * - `reboot`: the node is cordoned, loses all its pods, and returns.
   * - `departure`: the same, but no other drain can wait for its return.
   * - `inPlace`: its pods keep running, so only those move that the rule requires.
   * - `canary`: the same, but all stateless replicas move.
   */
  readonly kind: "reboot" | "departure" | "inPlace" | "canary";
  /**
   * - `suspended`: no pod may be evicted, because of a hold.
   * - `uncordoned`: the node has yet to be cordoned.
   * - `changing`: the operation no longer waits, so the node's pods may stop at any moment.
   */
  readonly stage: "suspended" | "uncordoned" | "draining" | "changing";
  /** Its change concerns the network, whose loss a pod may notice late. */
  readonly changesNetwork?: boolean;
  /** The keys of its rollout. */
  readonly keys: readonly string[];
  readonly podSelector: string | undefined;
  /** The workloads, as `NAMESPACE/NAME`, whose downtime a user has accepted for its rollout. */
  readonly accepted?: readonly string[];
}

/** How far a rollout is. A removal, a repair or a requested drain counts as one without nodes. */
export interface RolloutNodes {
  readonly keys: readonly string[];
  readonly changed: ReadonlyMap<string, { readonly machine: string; readonly sinceMs: number }>;
  /** The nodes that have yet to get the change. */
  readonly pending: ReadonlySet<string>;
  /** A machine has got its earlier patches back. The other changed nodes keep the patch. */
  readonly isRolledBack?: boolean;
  /** It only reboots its nodes, and so has nothing to undo. */
  readonly isPlainReboot?: boolean;
}

/** A cluster at the time of a plan or a decision. */
export interface ClusterContext {
  readonly cluster: ClusterPods;
  /** The cluster's setting: the workloads, as `NAMESPACE/NAME`, that have standbys. */
  readonly standbys: readonly string[];
  readonly nowMs: number;
}

/** A cluster, as one rollout sees it. */
export interface RolloutContext extends RolloutNodes, ClusterContext {
  /** The nodes that are being changed or taken down, or may be at any moment. */
  readonly disrupted: ReadonlySet<string>;
  /** Those of them that will return. */
  readonly returning: ReadonlySet<string>;
}

/** The drain of one node, and its place among the others. */
export interface Drain extends DrainRequest, RolloutContext {
  /** The last decision. With ALLOWED the node may have lost its pods, so no other drain delays it. */
  readonly stored: NodeDrain;
  /** Other nodes are cordoned for a reboot, and will take pods again. */
  readonly expectsRoom: boolean;
  /** One of those goes first. */
  readonly followsReboot: boolean;
  /** An earlier drain needs the room of this node. */
  readonly mustDefer: boolean;
  /** Otherwise only a canary is drained, and never holds its change. */
  readonly waitsForReplicas: boolean;
  readonly reserve: ReserveRoom;
}

/** A workload with its present replicas. */
export interface Workload {
  readonly record: TrackedWorkload;
  readonly pods: readonly Replica[];
}

/** Whether the node's pods keep running through its change. */
export function isInPlace({ kind }: Pick<DrainRequest, "kind">): boolean {
  return kind === "inPlace" || kind === "canary";
}

/** Whether a node waits for the drain rule's permission. */
export function isWaiting({ stage }: DrainRequest): boolean {
  return stage !== "changing";
}

/** The inputs of the plan. */
export interface DrainFacts {
  readonly stored: ClusterDrainStatusSpec | undefined;
  readonly requests: readonly DrainRequest[];
  /** The rollouts of the requests, and the stored ones that have not ended. */
  readonly rollouts: readonly RolloutNodes[];
  /** Absent if no request waits and no workload is down. A string says why the pods could not be listed. */
  readonly cluster: ClusterPods | string | undefined;
  readonly exempt: readonly string[];
  readonly standbys: readonly string[];
  readonly waitsForReplicas: boolean;
  readonly attempts: Pick<RolloutWorkloads, "patchAttempt" | "upgradeAttempt" | "drainAttempt">;
  /** The nodes on which a configuration has failed. */
  readonly failedNodes: readonly string[];
  /** An unhealthy machine waits for a rollout slot. */
  readonly isFixWaiting: boolean;
  readonly nowMs: number;
}
