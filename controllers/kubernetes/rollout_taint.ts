// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives the Nodes that wait for their drain a PreferNoSchedule taint, so that an evicted pod goes to a
 * node that is done, and moves once in a rollout. Before a change that needs no reboot, the taint
 * replaces the cordon.
 *
 * Nothing is stored: the state says which Nodes wait, and the watch of the Nodes says which have the
 * taint. So a restarted server removes every taint that is no longer needed, also during a pause or a
 * lock. No rollout fails without the taint.
 *
 * @module
 */

import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { NodeMetadataCalls } from "../../adapters/kubernetes/node_metadata.ts";
import { isRolloutTaint, ROLLOUT_TAINT } from "../../adapters/kubernetes/placement_objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import type { Reconciler, Watch } from "../../lib/cosi/engine/reconciler.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { KubernetesSession } from "../../resources/kubernetes/session.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { findKubernetesTarget } from "../shared/kubernetes_target.ts";
import { AWAITING_DRAIN_SOURCES, listAvoidedNodes } from "./awaiting_drain.ts";

/** The reconciler's dependencies. */
export interface RolloutTaintPorts {
  readonly kubernetes: NodeMetadataCalls;
  readonly watches: Pick<ClusterWatches, "look">;
  readonly clock: Pick<Clock, "nowMs">;
}

/** The least time between two passes over a cluster, in ms. */
const PASS_MS = 2_000;
/** Every change of a Node reaches all of its watchers, so a pass changes at most this many. */
const MAX_WRITES = 20;
/** While Nodes have the taint, a window may close, or a rollout stall, without an event, in ms. */
const RECHECK_MS = 30_000;

/** Another client has changed or deleted the Node, or an API server restarts. */
const TRANSIENT: readonly (string | undefined)[] = ["conflict", "notFound", "unavailable"];

/** Creates the reconciler, whose keys are the clusters. */
export function rolloutTaintReconciler(state: StateView, ports: RolloutTaintPorts): Reconciler {
  const { kubernetes, watches, clock } = ports;
  const lastPassMs = new Map<string, number>();
  /** The Node at which the last pass of a cluster ended. One that refuses must not block the rest. */
  const lastNode = new Map<string, string>();
  const reader = {
    find: <T extends ResourceType>(type: T, id: string) =>
      Promise.resolve(peekResource(state, type, id)),
  };
  const { byId, byLabel } = AWAITING_DRAIN_SOURCES;
  return {
    name: "kubernetes.RolloutTaint",
    concurrency: 4,
    watches: [
      ...[...byId, KubernetesSession, KubernetesStatus].map((type): Watch => [
        type,
        ({ id }) => [id],
      ]),
      ...byLabel.map((type): Watch => [type, ({ labels }) => [labels[LABEL_CLUSTER] ?? ""]]),
    ],
    async reconcile(cluster, signal) {
      if (!peekResource(state, KubernetesSession, cluster)?.spec.endpoints.length) {
        lastNode.delete(cluster);
        return void lastPassMs.delete(cluster);
      }
      const nowMs = clock.nowMs();
      const sinceMs = Math.abs(nowMs - (lastPassMs.get(cluster) ?? -Infinity));
      if (sinceMs < PASS_MS) return PASS_MS - sinceMs;
      lastPassMs.set(cluster, nowMs);
      const seen = watches.look(cluster);
      if ("error" in seen) return PASS_MS;
      // The pods of an only node have nowhere else to go.
      const waiting = seen.nodes.length < 2 ? new Set() : listAvoidedNodes(state, cluster, nowMs);
      const wrong = seen.nodes
        .filter(({ name, hasRolloutTaint = false }) => hasRolloutTaint !== waiting.has(name))
        .map(({ name }) => name);
      if (wrong.length === 0) return waiting.size > 0 ? RECHECK_MS : undefined;
      const target = await findKubernetesTarget(cluster, reader);
      if (target === undefined) return RECHECK_MS;
      const start = Math.max(0, wrong.findIndex((name) => name > (lastNode.get(cluster) ?? "")));
      for (const name of [...wrong.slice(start), ...wrong.slice(0, start)].slice(0, MAX_WRITES)) {
        lastNode.set(cluster, name);
        try {
          await setTaint(kubernetes, target, { name, isWanted: waiting.has(name) }, signal);
        } catch (error) {
          if (!TRANSIENT.includes(codeOf(error))) throw error;
          break;
        }
      }
      return PASS_MS;
    },
  };
}

/** Adds or removes the taint of one Node. */
export async function setTaint(
  kubernetes: NodeMetadataCalls,
  target: KubernetesTarget,
  { name, isWanted }: { readonly name: string; readonly isWanted: boolean },
  signal: AbortSignal,
): Promise<void> {
  const node = await kubernetes.readNodeMetadata(target, name, { signal });
  if (node === undefined || node.taints.some(isRolloutTaint) === isWanted) return;
  const taints = isWanted
    ? [...node.taints, ROLLOUT_TAINT]
    : node.taints.filter((taint) => !isRolloutTaint(taint));
  await kubernetes.patchNodeMetadata(target, { ...node, labels: {}, taints }, { signal });
}
