// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides from the open watches whether the probes of a cluster's control planes may rest. @module */

import type { Clock } from "../../lib/base/clock.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { ObservedPod } from "../../adapters/kubernetes/observed.ts";

/** The proxy reports each token in use every second. */
const PROXY_UNUSED_AFTER_MS = 60_000;

export interface SteadyControlPlanes {
  /** Records that the Kubernetes proxy has a client, which is routed by the results of probes. */
  noteUse(cluster: string): void;
  /** Whether this many API servers and their nodes are ready, as at the previous call. */
  isSteady(cluster: string, count: number): boolean;
}

export function steadyControlPlanes(
  watches: Pick<ClusterWatches, "look" | "findNode">,
  clock: Pick<Clock, "nowMs">,
): SteadyControlPlanes {
  const usedMs = new Map<string, number>();
  // A watch replaces a pod's object when the pod changes, and when the watch has reconnected.
  const seen = new WeakSet<ObservedPod>();
  return {
    noteUse: (cluster) => void usedMs.set(cluster, clock.nowMs()),
    isSteady(cluster, count) {
      if (clock.nowMs() - (usedMs.get(cluster) ?? -Infinity) < PROXY_UNUSED_AFTER_MS) return false;
      usedMs.delete(cluster);
      const observed = watches.look(cluster);
      if ("error" in observed) return false;
      const servers = observed.pods.filter(({ app }) => app === "kube-apiserver");
      const isSteady = servers.length === count &&
        servers.every((pod) =>
          seen.has(pod) && pod.isReady && watches.findNode(cluster, pod.node)?.isReady === true
        );
      for (const pod of servers) seen.add(pod);
      return isSteady;
    },
  };
}
