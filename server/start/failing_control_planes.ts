// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tracks the API servers that the proxy and the server's watches should avoid. @module */

import type { Clock } from "../../lib/base/clock.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";

export interface FailingControlPlanes {
  /** By endpoint, since when it has failed all probes, or has not been listed by its cluster. */
  readonly failing: ReadonlyMap<string, number>;
  /** Records a cluster's endpoints. Open connections to one that was dropped must not be reused. */
  list(target: Pick<KubernetesTarget, "cluster" | "endpoints">): void;
  /** Records the result of a probe. Returns whether the endpoint has just begun to fail. */
  record(cluster: string, endpoint: string, isReady: boolean): boolean;
}

export function failingControlPlanes(clock: Pick<Clock, "nowMs">): FailingControlPlanes {
  const failing = new Map<string, number>();
  const listed = new Map<string, readonly string[]>();
  const fail = (endpoint: string): boolean => {
    if (failing.has(endpoint)) return false;
    failing.set(endpoint, clock.nowMs());
    return true;
  };
  return {
    failing,
    list({ cluster, endpoints }) {
      for (const each of listed.get(cluster) ?? []) if (!endpoints.includes(each)) fail(each);
      listed.set(cluster, endpoints);
    },
    record(cluster, endpoint, isReady) {
      if (!isReady) return fail(endpoint);
      // The endpoint may have been dropped during its probe.
      if (listed.get(cluster)?.includes(endpoint)) failing.delete(endpoint);
      return false;
    },
  };
}
