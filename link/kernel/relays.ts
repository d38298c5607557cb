// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Relays WireGuard packets between gRPC streams and kernel WireGuard, which supports only UDP.
 *
 * Each stream endpoint gets a loopback UDP socket that the kernel treats as the peer's address, so
 * the stream can reconnect without a change in the kernel.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { isVirtualAddress, parseIpv6 } from "../addresses.ts";
import type { PacketSink, PacketStreams } from "../grpc/packet_streams.ts";
import {
  bindUdp,
  formatEndpoint,
  parseEndpoint,
  type UdpBind,
  type UdpEndpoint,
} from "../udp/udp.ts";

const LOOPBACK = "127.0.0.1";

interface Relay {
  readonly name: UdpEndpoint;
  readonly socket: UdpBind;
  /** The attached stream. While there is none, the kernel's packets are dropped. */
  sink: PacketSink | undefined;
  /** The reference count of streams and peers. The relay is closed when it reaches zero. */
  users: number;
}

/** The relays of a device. */
export interface Relays extends PacketStreams {
  /**
   * Returns the endpoint to configure in the kernel: for a virtual endpoint, a relay that stays
   * open until `release`.
   */
  hold(endpoint: UdpEndpoint): UdpEndpoint;
  /** Releases the reference that `hold` took. */
  release(endpoint: UdpEndpoint): void;
  /**
   * Maps a relay's loopback address back to its virtual endpoint. Other endpoints are unchanged.
   */
  nameOf(endpoint: UdpEndpoint): UdpEndpoint;
  /** Rejects if a socket fails; never resolves. */
  readonly failed: Promise<never>;
  close(): void;
}

/** @param kernelPort The UDP port of the kernel's WireGuard. */
export function createRelays(kernelPort: number): Relays {
  const byName = new Map<string, Relay>();
  const byPort = new Map<number, Relay>();
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  const kernel: UdpEndpoint = { hostname: LOOPBACK, port: kernelPort };

  const open = (name: UdpEndpoint): Relay => {
    const socket = bindUdp(LOOPBACK, 0);
    const relay: Relay = { name, socket, sink: undefined, users: 0 };
    byName.set(formatEndpoint(name), relay);
    byPort.set(socket.port, relay);
    socket.run((datagram, { port }) => {
      // Accept only the kernel's packets: other programs on the host can also send to loopback.
      if (port === kernelPort) relay.sink?.send(datagram.slice());
    }).catch(failure.reject);
    return relay;
  };
  const take = (name: UdpEndpoint): Relay => {
    const relay = byName.get(formatEndpoint(name)) ?? open(name);
    relay.users++;
    return relay;
  };
  const give = (relay: Relay | undefined): void => {
    if (relay === undefined || --relay.users > 0) return;
    byName.delete(formatEndpoint(relay.name));
    byPort.delete(relay.socket.port);
    relay.socket.close();
  };
  return {
    failed: failure.promise,
    attach(text, sink) {
      const relay = take(parseEndpoint(text));
      relay.sink?.end(new CodedError("aborted", "peer replaced"));
      relay.sink = sink;
      let isDetached = false;
      return {
        receive(packet) {
          if (relay.sink === sink) relay.socket.send(packet, kernel);
        },
        detach() {
          if (isDetached) return;
          isDetached = true;
          if (relay.sink === sink) relay.sink = undefined;
          give(relay);
        },
      };
    },
    hold(endpoint) {
      if (!isVirtual(endpoint)) return endpoint;
      return { hostname: LOOPBACK, port: take(endpoint).socket.port };
    },
    release(endpoint) {
      if (isVirtual(endpoint)) give(byName.get(formatEndpoint(endpoint)));
    },
    nameOf(endpoint) {
      const relay = endpoint.hostname === LOOPBACK ? byPort.get(endpoint.port) : undefined;
      return relay?.name ?? endpoint;
    },
    close() {
      for (const { socket, sink } of byName.values()) {
        sink?.end(
          new CodedError(
            "unavailable",
            "Cannot relay packets: the tunnel was closed, which ends the machine's WireGuard-over-gRPC stream",
          ),
        );
        socket.close();
      }
      byName.clear();
      byPort.clear();
    },
  };
}

function isVirtual({ hostname }: UdpEndpoint): boolean {
  const address = parseIpv6(hostname);
  return address !== undefined && isVirtualAddress(address);
}
