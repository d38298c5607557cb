// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the server's clock with those of control planes. The server's own records cannot tell a
 * wrong clock from one that was just corrected.
 *
 * @module
 */

import type { TimeBounds } from "../../lib/base/clock.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { decoded, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ServerReason } from "../../resources/reasons/server.ts";
import type { SelfCheck, Verdict } from "./rounds.ts";

/** The time of the API server at this endpoint; `undefined` if it does not answer. */
export type ReadTime = (endpoint: string, signal: AbortSignal) => Promise<TimeBounds | undefined>;

/** The server backdates its Kubernetes certificates by this much. */
const TOLERANCE_MS = 5 * 60_000;
const MAX_ASKED = 15;
const UNITS = [["days", 86_400_000], ["hours", 3_600_000], ["minutes", 60_000]] as const;

/**
 * One control plane that has the server's time passes the check, so it normally costs one call. A
 * cluster may share a wrong time server, so one alone blames the server only if there is no other.
 */
export function clockCheck(state: StateView, readTime: ReadTime, nowMs: () => number): SelfCheck {
  const run = async (signal: AbortSignal): Promise<Verdict> => {
    const clusters = sampleClusters(state);
    const skews: number[] = [];
    const answered = new Set<string>();
    for (const { cluster, endpoint } of interleave(clusters)) {
      const beforeMs = nowMs();
      const time = await readTime(endpoint, signal);
      if (time === undefined) continue;
      const aheadMs = Math.min(beforeMs, nowMs()) - time.latestMs;
      const behindMs = time.earliestMs - Math.max(beforeMs, nowMs());
      if (Math.max(aheadMs, behindMs) <= TOLERANCE_MS) return "passed";
      skews.push(aheadMs > 0 ? aheadMs : -behindMs);
      answered.add(cluster);
    }
    if (answered.size < Math.min(2, clusters.length)) return "unknown";
    if (new Set(skews.map(Math.sign)).size !== 1) return "unknown";
    const [least = 0] = skews.sort((a, b) => Math.abs(a) - Math.abs(b));
    return { reason: ServerReason.ServerClockSkew(describeSkew(least)), machines: [] };
  };
  return { everyMs: 5 * 60_000, rounds: 1, run };
}

/** Spread over all connected clusters, because those of one site often have adjacent names. */
function sampleClusters(state: StateView): Resource<typeof LoadBalancerConfig>[] {
  const all = state.snapshot(LoadBalancerConfig).filter(({ metadata }) =>
    peekResource(state, ClusterStatus, metadata.id)?.spec.hasConnectedControlPlanes
  );
  const step = Math.ceil(all.length / MAX_ASKED);
  return all.filter((_, at) => at % step === 0).map((raw) => decoded(LoadBalancerConfig, raw));
}

/** One control plane of each cluster comes first. */
function interleave(
  clusters: readonly Resource<typeof LoadBalancerConfig>[],
): { cluster: string; endpoint: string }[] {
  return Array.from(
    { length: MAX_ASKED },
    (_, at) =>
      clusters.flatMap(({ metadata, spec }) =>
        spec.endpoints.slice(at, at + 1).map((endpoint) => ({ cluster: metadata.id, endpoint }))
      ),
  ).flat().slice(0, MAX_ASKED);
}

function describeSkew(aheadMs: number): string {
  const ms = Math.abs(aheadMs);
  const [unit, unitMs] = UNITS.find(([, unitMs]) => ms >= 1.9 * unitMs) ?? UNITS[2];
  return `${Math.round(ms / unitMs)} ${unit} ${aheadMs > 0 ? "ahead of" : "behind"}`;
}
