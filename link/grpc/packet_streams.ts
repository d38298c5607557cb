// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Routes WireGuard packets over streams, such as gRPC, instead of UDP.
 *
 * Each stream has an endpoint name, which the device uses like the address of a UDP peer.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { formatEndpoint, parseEndpoint, type UdpEndpoint } from "../udp/udp.ts";

/** Where the device sends the packets of one endpoint. */
export interface PacketSink {
  /** Queues a packet; a full queue drops packets. The sink takes ownership of the buffer. */
  send(packet: Uint8Array): void;
  /** Ends the stream, because a newer stream replaced it or the device was closed. */
  end(reason: CodedError): void;
}

/** The handle of an attached stream, for the code that attached it. */
export interface AttachedStream {
  /** Passes a received packet to the device. */
  receive(packet: Uint8Array): void;
  /** Removes the stream from the device. */
  detach(): void;
}

/** The device's interface for attaching packet streams. */
export interface PacketStreams {
  /**
   * Attaches a stream under an endpoint name, `[address]:port`. An earlier stream with the same
   * name is ended with the code `aborted`.
   */
  attach(endpoint: string, sink: PacketSink): AttachedStream;
}

/** The attached streams, with a method that routes outgoing packets to them. */
export interface PacketRoutes extends PacketStreams {
  /**
   * Sends a copy of a packet to the stream of an endpoint. Returns false if the endpoint has no
   * stream.
   */
  send(packet: Uint8Array, endpoint: UdpEndpoint): boolean;
  close(): void;
}

/** Creates the routing table for a device's streams. */
export function createPacketRoutes(
  receive: (packet: Uint8Array, source: UdpEndpoint) => void,
): PacketRoutes {
  const sinks = new Map<string, PacketSink>();
  return {
    attach(name, sink) {
      const source = parseEndpoint(name);
      const key = formatEndpoint(source);
      sinks.get(key)?.end(new CodedError("aborted", "peer replaced"));
      sinks.set(key, sink);
      return {
        receive(packet) {
          if (sinks.get(key) === sink) receive(packet, source);
        },
        detach() {
          if (sinks.get(key) === sink) sinks.delete(key);
        },
      };
    },
    send(packet, endpoint) {
      // Fast path: most devices have no streams.
      if (sinks.size === 0) return false;
      const sink = sinks.get(formatEndpoint(endpoint));
      sink?.send(packet.slice());
      return sink !== undefined;
    },
    close() {
      for (const sink of sinks.values()) {
        sink.end(
          new CodedError(
            "unavailable",
            "Cannot relay packets: the tunnel was closed, which ends the machine's WireGuard-over-gRPC stream",
          ),
        );
      }
      sinks.clear();
    },
  };
}
