// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells ready machines from a working cluster. A Node is Ready once its CNI has written a configuration,
 * even if the CNI then crashes. CoreDNS is the first workload that needs the pod network.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import { acrossRestarts } from "../live_view.ts";

/** CoreDNS has this long to start once the machines are ready, in ms. */
const DNS_START_MS = 90_000;
const POLL_MS = 250;

/**
 * Waits for CoreDNS, and returns the text to print if it does not start. A slow registry looks like a
 * broken CNI, so neither fails the command.
 */
export async function awaitFirstPods(
  state: State,
  cluster: string,
  untilMs: number,
): Promise<string | undefined> {
  const endMs = Math.min(untilMs, Date.now() + DNS_START_MS);
  for (;; await systemClock.sleep(POLL_MS)) {
    const status = await findResource(acrossRestarts(state, endMs), ClusterDnsStatus, cluster);
    if (!status?.spec.outage) return undefined;
    if (Date.now() < endMs) continue;
    return [
      `the machines of cluster ${cluster} run, but no CoreDNS pod is ready: ${
        oneLine(status.spec.outage)
      }`,
      "The pod network (CNI) may be failing. To see its pods, run:",
      `  ${sh`batuta ctl kubeconfig ${cluster}`}`,
      "  kubectl get pods --all-namespaces",
    ].join("\n");
  }
}
