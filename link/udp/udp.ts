// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The UDP socket interface, which tests can replace, and its implementation on the runtime's
 * socket.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { formatHostPort, parseHostPort } from "../../lib/lang/host_port.ts";
import { isAddress } from "../../lib/lang/ip.ts";

/** The source or destination of a datagram. */
export interface UdpEndpoint {
  readonly hostname: string;
  readonly port: number;
}

/** Handles a datagram. Its buffer is reused when the call returns. */
export type DatagramHandler = (datagram: Uint8Array, source: UdpEndpoint) => void;

/** A bound socket. */
export interface UdpBind {
  readonly port: number;
  /** The size of the kernel's receive buffer; absent if it is the system's default. */
  readonly receiveBufferBytes?: number;
  /**
   * Passes each received datagram to the handler until the socket is closed. Rejects if it fails.
   *
   * @param quietMs For how long no urgent datagram has passed. Reads may be delayed by a part of
   * this time, to batch datagrams. It is asked again whenever a datagram is sent during a delay.
   */
  run(handler: DatagramHandler, quietMs?: () => number): Promise<void>;
  /** Sends a copy of a datagram, or drops it if the send queue is full. */
  send(datagram: Uint8Array, endpoint: UdpEndpoint): void;
  close(): void;
}

/** The length of the send queue. Further datagrams are dropped, as in a congested network. */
const SEND_LIMIT = 2048;
/**
 * The number of concurrent sends. Sending one at a time is slower, and larger batches do not help.
 */
const SEND_BATCH = 16;
/** More than any message that a peer with our MTU sends. */
export const RECEIVE_SIZE = 2048;

/**
 * Binds a UDP socket.
 *
 * @param hostname The address to bind; `::` includes IPv4.
 * @throws CodedError `unavailable` when the address cannot be bound.
 */
export function bindUdp(hostname: string, port: number): UdpBind {
  const socket = listen(hostname, port);
  const isDualStack = socket.addr.transport === "udp" && socket.addr.hostname === "::";
  const bound = socket.addr.transport === "udp" ? socket.addr.port : 0;
  const waiting: { datagram: Uint8Array; address: Deno.NetAddr }[] = [];
  let isSending = false;
  let isClosed = false;

  const flush = async (): Promise<void> => {
    isSending = true;
    while (waiting.length > 0 && !isClosed) {
      const batch = waiting.splice(0, SEND_BATCH);
      await Promise.all(batch.map(({ datagram, address }) =>
        // Send errors are ignored: a failed handshake reveals an unreachable peer.
        socket.send(datagram, address).catch(() => 0)
      ));
    }
    isSending = false;
  };
  return {
    port: bound,
    async run(handler) {
      const buffer = new Uint8Array(RECEIVE_SIZE);
      while (!isClosed) {
        try {
          const [datagram, source] = await socket.receive(buffer);
          if (source.transport === "udp") handler(datagram, unmapped(source));
        } catch (error) {
          if (isClosed) return;
          // Some systems report a peer's ICMP errors at the next receive.
          if (error instanceof Deno.errors.ConnectionRefused) continue;
          if (error instanceof Deno.errors.ConnectionReset) continue;
          throw error;
        }
      }
    },
    send(datagram, endpoint) {
      if (isClosed || waiting.length >= SEND_LIMIT) return;
      const hostname = isDualStack && !endpoint.hostname.includes(":")
        ? `::ffff:${endpoint.hostname}`
        : endpoint.hostname;
      waiting.push({
        datagram: datagram.slice(),
        address: { transport: "udp", hostname, port: endpoint.port },
      });
      if (!isSending) void flush();
    },
    close() {
      if (isClosed) return;
      isClosed = true;
      waiting.length = 0;
      socket.close();
    },
  };
}

function listen(hostname: string, port: number): Deno.DatagramConn {
  try {
    return Deno.listenDatagram({ transport: "udp", hostname, port });
  } catch (error) {
    // Without IPv6 in the kernel there is no "::".
    if (hostname === "::" && !(error instanceof Deno.errors.AddrInUse)) {
      return listen("0.0.0.0", port);
    }
    throw new CodedError("unavailable", `Cannot bind UDP address "${hostname}" port ${port}`, {
      cause: error,
    });
  }
}

const MAPPED_PREFIX = "::ffff:";

/** Converts an IPv4-mapped source address of a dual-stack socket to plain IPv4. */
function unmapped(source: UdpEndpoint): UdpEndpoint {
  return source.hostname.startsWith(MAPPED_PREFIX)
    ? { hostname: source.hostname.slice(MAPPED_PREFIX.length), port: source.port }
    : source;
}

/** Writes an endpoint as `host:port`, an IPv6 host in brackets. */
export function formatEndpoint(endpoint: UdpEndpoint): string {
  return formatHostPort({ host: endpoint.hostname, port: endpoint.port });
}

/**
 * Reads `host:port`; the host may be a name.
 *
 * @throws CodedError `invalidArgument` when it is malformed.
 */
export function parseEndpoint(text: string): UdpEndpoint {
  const { host: hostname = "", port = 0 } = parseHostPort(text) ?? {};
  if (hostname === "" || port === 0 || (hostname.includes(":") && !isAddress(hostname))) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read endpoint: it must be "host:port", an IPv6 host in brackets: got "${text}"`,
    );
  }
  return { hostname, port };
}
