// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Listens and connects inside the tunnel with ordinary sockets, for the kernel and TUN modes.
 *
 * @module
 */

import { canonicalIpv6 } from "../addresses.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import type { TunnelNet } from "../tunnel_net.ts";

/** @param address The tunnel address of this machine. */
export function kernelNet(address: string): TunnelNet {
  return {
    // Listen only on the tunnel address, so that the port is not exposed to the host's other
    // networks.
    listen: (port) => Promise.try(() => listenTcp({ hostname: address, port })),
    dial: dialByKernel,
  };
}

/** Connects to a peer through the tunnel's network interface. */
export const dialByKernel: TunnelNet["dial"] = (text, port, options) =>
  Promise.try(() => dialTcp({ ...options, hostname: canonicalIpv6(text), port }));
