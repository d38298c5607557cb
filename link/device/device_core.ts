// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The parts that the user-space and TUN tunnel devices share: UDP socket, WireGuard and peer table.
 *
 * @module
 */

import { clearImmediate, setImmediate } from "node:timers";
import type { Clock } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { PortRange } from "../../lib/base/port_range.ts";
import { ipv6Bytes, type RandomBytes, secureRandom } from "../addresses.ts";
import { keyBytes } from "../wireguard/keys.ts";
import type { TcpKeepalive } from "../net/tcp_host.ts";
import { createPacketRoutes, type PacketStreams } from "../grpc/packet_streams.ts";
import { createPeerTable } from "../peer_table.ts";
import type { PeerTable } from "../peers.ts";
import { steadyClock, TimerQueue } from "../../lib/base/timers.ts";
import { bindUdp } from "../udp/udp.ts";
import { loadCipher } from "../wireguard/cipher.ts";
import { WireguardCore } from "../wireguard/core.ts";
import { localIdentity } from "../wireguard/handshake.ts";

/** Options of a device. */
export interface DeviceOptions {
  /** The WireGuard private key, in base64. */
  readonly privateKey: string;
  /** UDP port; 0 picks a free one. */
  readonly port: number;
  /** The address to bind; all IPv4 and IPv6 addresses by default. */
  readonly bindAddress?: string;
  /** Our own address inside the tunnel. */
  readonly address: string;
  /**
   * The ports to which machines may connect when the tunnel leads to the host's own sockets; all
   * ports by default. In user mode only the tunnel's own listeners are reachable anyway.
   */
  readonly openPorts?: readonly PortRange[];
  /** The keepalive settings of the user-space TCP stack. */
  readonly keepalive?: TcpKeepalive;
  readonly log: Logger;
  /** A monotonic clock by default. */
  readonly clock?: Clock;
  readonly random?: RandomBytes;
  /** Opens the UDP socket or a substitute; {@linkcode bindUdp} by default. */
  readonly bindUdp?: typeof bindUdp;
}

/** The network inside the tunnel, which receives the decrypted packets. */
export interface InnerNet {
  /** Receives a packet that a peer sent to our own address. */
  deliver(packet: Uint8Array, addressKey: string): void;
  /** Called when the peer with this address key was removed. */
  dropPeer(addressKey: string): void;
}

/** The dependencies of an {@linkcode InnerNet}. */
export interface CoreParts {
  /** Our own address inside the tunnel, 16 bytes. */
  readonly address: Uint8Array;
  readonly core: WireguardCore;
  readonly timers: TimerQueue;
  readonly random: RandomBytes;
  /** The size of the UDP socket's receive buffer; see `UdpBind`. */
  readonly receiveBufferBytes: number | undefined;
  nowMs(): number;
  /** Runs a callback at the end of the current event-loop tick. */
  defer(run: () => void): void;
}

/** A running core with its sockets. */
export interface DeviceCore<I extends InnerNet> {
  readonly core: WireguardCore;
  readonly inner: I;
  readonly peers: PeerTable;
  readonly packets: PacketStreams;
  readonly port: number;
  /** The size of the UDP socket's receive buffer; see `UdpBind`. */
  readonly receiveBufferBytes: number | undefined;
  /** Rejects if the device fails; never resolves. */
  readonly failed: Promise<never>;
  close(): Promise<void>;
}

const alarms = new TimerQueue(steadyClock, { isShared: true });

/**
 * All devices of a thread share one runtime timer, because setting one costs more than processing a
 * packet.
 */
const DEVICE_CLOCK: Clock = {
  ...steadyClock,
  alarm: (ms, ring) => {
    const timer = alarms.after(ms, ring);
    return () => timer.clear();
  },
};

/**
 * Starts a core.
 *
 * @param createInner Creates the inner network; called once, before any packet arrives.
 * @throws CodedError `invalidArgument` for a malformed key or address, `unavailable` when the port
 *   cannot be bound.
 */
export function startDeviceCore<I extends InnerNet>(
  options: DeviceOptions,
  createInner: (parts: CoreParts) => I,
): DeviceCore<I> {
  const clock = options.clock ?? DEVICE_CLOCK;
  const random = options.random ?? secureRandom;
  const address = ipv6Bytes(options.address);
  const identity = localIdentity(keyBytes(options.privateKey, "private key"));
  const timers = new TimerQueue(clock);
  const open = options.bindUdp ?? bindUdp;
  const bind = open(options.bindAddress ?? "::", options.port);
  const nowMs = (): number => clock.nowMs();
  const wallMs = (): number => options.clock === undefined ? Date.now() : clock.nowMs();
  const turns = createDeferQueue();
  const core: WireguardCore = new WireguardCore({
    identity,
    address,
    timers,
    nowMs,
    wallMs,
    random,
    send: (datagram, endpoint) => {
      if (!packets.send(datagram, endpoint)) bind.send(datagram, endpoint);
    },
    defer: turns.defer,
    deliver: (packet, key) => inner.deliver(packet, key),
  });
  const packets = createPacketRoutes((packet, source) => core.receive(packet, source));
  const { receiveBufferBytes } = bind;
  const { defer } = turns;
  const inner: I = createInner({ address, core, timers, random, receiveBufferBytes, nowMs, defer });
  const running = bind.run(
    (datagram, source) => core.receive(datagram, source),
    () => core.hasManyPeers ? core.quietMs : 0,
  );
  const failed = new Promise<never>((_, reject) => running.catch(reject));
  failed.catch(() => {});
  return {
    core,
    inner,
    port: bind.port,
    receiveBufferBytes,
    failed,
    packets,
    peers: withCipher(
      createPeerTable(core, (key) => inner.dropPeer(key), () => wallMs() - nowMs()),
    ),
    async close() {
      packets.close();
      bind.close();
      timers.close();
      turns.close();
      await running.catch(() => {});
    },
  };
}

/** Loads the cipher before the first peer is added; changes keep their order. */
function withCipher({ put, remove, stats }: PeerTable): PeerTable {
  let loaded = Promise.resolve();
  return {
    put: (...args) => (loaded = loadCipher()).then(() => put(...args)),
    remove: (...args) => loaded.then(() => remove(...args)),
    stats: (...args) => loaded.then(() => stats(...args)),
  };
}

/** Defers callbacks to the end of the event-loop tick. `close` cancels the pending ones. */
function createDeferQueue(): { defer(run: () => void): void; close(): void } {
  const pending = new Set<ReturnType<typeof setImmediate>>();
  return {
    defer(run) {
      const immediate = setImmediate(() => {
        pending.delete(immediate);
        run();
      });
      pending.add(immediate);
    },
    close() {
      for (const immediate of pending) clearImmediate(immediate);
    },
  };
}
