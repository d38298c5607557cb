// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated network for tests that delays, drops, duplicates and reorders packets, from a seed.
 *
 * @module
 */

import type { VirtualClock } from "../lib/base/testing_clock.ts";
import { seededRandom } from "../lib/base/testing_random.ts";
import type { DatagramHandler, UdpBind, UdpEndpoint } from "./udp/udp.ts";

/** The faults and limits of the simulated network. */
export interface NetworkFaults {
  /** Probabilities per packet, from 0 to 1. */
  readonly loss?: number;
  readonly duplicates?: number;
  readonly reordered?: number;
  readonly delayMs?: number;
  /** The bandwidth of each direction; unlimited by default. */
  readonly bytesPerSecond?: number;
  /** The length of the send queue, in packets. Further packets are dropped. */
  readonly queue?: number;
}

/** A simulated network of UDP sockets. */
export interface VirtualNetwork {
  faults: NetworkFaults;
  /** How many packets were sent, and how many did not arrive. */
  readonly counts: { sent: number; lost: number };
  /** Adds a host. Ports are assigned in sequence, starting at 1000. */
  bind(hostname: string): UdpBind;
  /** Inspects each datagram, and returns false to drop it. */
  tap: (datagram: Uint8Array, from: UdpEndpoint, to: UdpEndpoint) => boolean;
}

/** Creates a simulated network. */
export function virtualNetwork(
  clock: VirtualClock,
  seed: number,
  faults: NetworkFaults = {},
): VirtualNetwork {
  const random = seededRandom(seed);
  const hosts = new Map<string, DatagramHandler>();
  const counts = { sent: 0, lost: 0 };
  const keyOf = ({ hostname, port }: UdpEndpoint): string => `${hostname} ${port}`;
  let nextPort = 1000;

  const network: VirtualNetwork = {
    faults,
    counts,
    tap: () => true,
    bind(hostname) {
      const self: UdpEndpoint = { hostname, port: nextPort++ };
      const stopped = Promise.withResolvers<void>();
      let lineFreeMs = 0;
      const deliver = (datagram: Uint8Array, to: UdpEndpoint, lateMs: number): void => {
        clock.at(clock.nowMs() + lateMs, () => hosts.get(keyOf(to))?.(datagram, { ...self }));
      };
      return {
        port: self.port,
        run(handler) {
          hosts.set(keyOf(self), handler);
          return stopped.promise;
        },
        send(message, endpoint) {
          const datagram = message.slice();
          counts.sent++;
          const { loss = 0, duplicates = 0, reordered = 0, delayMs = 0 } = network.faults;
          const { bytesPerSecond = Infinity, queue = Infinity } = network.faults;
          const lineMs = datagram.length * 1000 / bytesPerSecond;
          const waitMs = Math.max(0, lineFreeMs - clock.nowMs());
          const isFull = lineMs > 0 && waitMs / lineMs > queue;
          if (isFull || random() < loss || !network.tap(datagram, self, endpoint)) {
            counts.lost++;
            return;
          }
          lineFreeMs = clock.nowMs() + waitMs + lineMs;
          const extraMs = random() < reordered ? 5 * random() + delayMs / 4 : 0;
          deliver(datagram, endpoint, waitMs + lineMs + delayMs + extraMs);
          if (random() < duplicates) deliver(datagram, endpoint, waitMs + lineMs + delayMs + 0.1);
        },
        close() {
          hosts.delete(keyOf(self));
          stopped.resolve();
        },
      };
    },
  };
  return network;
}
