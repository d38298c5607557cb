// SPDX-License-Identifier: AGPL-3.0-or-later

/** Probes whether a registered machine is alive, by connecting to its Talos API port. @module */

import { withListeningTimeout } from "../../lib/base/event_loop_lag.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import type { TunnelNet } from "../../link/tunnel_net.ts";
import { Link } from "../../resources/link/link.ts";
import { TALOS_API_PORT } from "../../talos/target.ts";

/** The connection timeout, in ms; enough for a satellite link and one lost packet. */
const ANSWER_MS = 3_000;

/**
 * The timeout while a member waits that was reset or lost its power. If the probe misses a running
 * machine, that one is reported as the copy at its next join request.
 */
const URGENT_ANSWER_MS = 1_000;

/** Creates a probe that opens a TCP connection to a machine's Talos API and sends no data. */
export function createLiveness(
  state: StateCore,
  net: Pick<TunnelNet, "dial">,
): (machineId: string, isUrgent?: boolean) => Promise<boolean> {
  return async (machineId, isUrgent) => {
    const address = peekResource(state, Link, machineId)?.spec.nodeSubnet.replace(/\/.*$/, "");
    if (address === undefined) return false;
    try {
      const dial = (signal: AbortSignal) => net.dial(address, TALOS_API_PORT, { signal });
      (await withListeningTimeout(isUrgent ? URGENT_ANSWER_MS : ANSWER_MS, undefined, dial))
        .close();
      return true;
    } catch {
      return false;
    }
  };
}
