// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells ready machines from a working cluster. A Node is Ready once its CNI has written a configuration,
 * even if the CNI then crashes. CoreDNS is the first workload that needs the pod network.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import { acrossRestarts } from "../live_view.ts";

/** A wait for CoreDNS is mentioned after this time, in ms. */
const QUIET_MS = 15_000;
const POLL_MS = 250;

/**
 * Waits for CoreDNS. A slow registry looks like a broken CNI, so only the command's timeout ends the wait.
 *
 * @throws CodedError if no CoreDNS pod is ready at `untilMs`.
 */
export async function awaitFirstPods(
  state: State,
  cluster: string,
  untilMs: number,
): Promise<void> {
  let mentionsMs = Date.now() + QUIET_MS;
  for (;; await systemClock.sleep(POLL_MS)) {
    const status = await findResource(acrossRestarts(state, untilMs), ClusterDnsStatus, cluster);
    if (!status?.spec.outage) return;
    const { message } = ClusterReason.CoreDNSNotReady(oneLine(status.spec.outage));
    if (Date.now() >= untilMs) {
      throw new CodedError(
        "deadlineExceeded",
        `The machines of cluster "${cluster}" run, but ${message}; the pod network (CNI) may be ` +
          `failing, so run "${sh`batuta ctl kubeconfig ${cluster}`}" and ` +
          '"kubectl get pods --all-namespaces"',
      );
    }
    if (Date.now() < mentionsMs) continue;
    mentionsMs = Infinity;
    console.error(`batuta: waiting for cluster ${cluster}: ${message}`);
  }
}
