// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A UDP socket that calls the C library for batched I/O and a large receive buffer.
 *
 * The runtime's socket transfers one datagram per call and cannot resize its buffer. The default of
 * 212,992 bytes holds about 90 full datagrams, too few for a burst from many peers.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { createPoller, errnoOf, type Libc, openLibc, type Poller } from "../system/libc.ts";
import {
  AF_INET6,
  EADDRINUSE,
  EAGAIN,
  EINTR,
  EINVAL,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOL_SOCKET,
} from "../system/linux.ts";
import { createEndpointReader, portAt, SOCKET_ADDRESS_SIZE, socketAddress } from "./udp_address.ts";
import { bindUdp, type DatagramHandler, RECEIVE_SIZE, type UdpBind } from "./udp.ts";
import { ReadBatching } from "./udp_read_batching.ts";
import { ReadThrottle } from "./udp_read_throttle.ts";
import { createSendQueue } from "./udp_send_queue.ts";

// Linux constants, identical on x86-64 and AArch64.
const SOCK_NONBLOCK = 0o4000;
const SO_SNDBUF = 7;
const SO_RCVBUF = 8;
const SO_SNDBUFFORCE = 32;
const SO_RCVBUFFORCE = 33;
const IPPROTO_IPV6 = 41;
const IPV6_V6ONLY = 26;
const EAFNOSUPPORT = 97;
const ECONNRESET = 104;
const ECONNREFUSED = 111;
/**
 * Errors to ignore: an interrupting signal, and a peer's ICMP errors, which some systems report at
 * the next receive.
 */
const HARMLESS = [EINTR, ECONNRESET, ECONNREFUSED];

/** The requested buffer size. The kernel doubles it to allow for its overhead per datagram. */
const WANTED_BUFFER = 8 * 1024 * 1024;

/** The number of datagrams per system call; the loop yields to other work after each call. */
const BATCH = 64;
// `struct mmsghdr` and `struct iovec` of 64-bit Linux.
const HEADER_SIZE = 64;
const LENGTH_OFFSET = 56;
const IOVEC_SIZE = 16;
const ADDRESS_SIZE = 32;

/**
 * Binds a UDP socket.
 *
 * @param hostname The address to bind; `::` includes IPv4.
 * @param gathering Decides when reads are delayed to batch non-urgent datagrams.
 * @throws CodedError `unsupported` if there is no C library or no IPv6, `unavailable` if the
 * address cannot be bound.
 */
export function bindUdpByLibrary(
  hostname: string,
  port: number,
  gathering = new ReadBatching(() => performance.now()),
): UdpBind {
  const libc = openLibc();
  let fd = -1;
  try {
    fd = libc.symbols.socket(AF_INET6, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
      const errno = errnoOf(libc);
      const code = errno === EAFNOSUPPORT ? "unsupported" : "unavailable";
      throw new CodedError(code, `Cannot open UDP socket: error ${errno}`);
    }
    const option = (level: number, name: number, value: number): boolean =>
      libc.symbols.setsockopt(fd, level, name, Int32Array.of(value), 4) === 0;
    option(IPPROTO_IPV6, IPV6_V6ONLY, 0);
    for (
      const [force, plain] of [[SO_RCVBUFFORCE, SO_RCVBUF], [SO_SNDBUFFORCE, SO_SNDBUF]] as const
    ) {
      if (!option(SOL_SOCKET, force, WANTED_BUFFER)) option(SOL_SOCKET, plain, WANTED_BUFFER);
    }
    const address = socketAddress({ hostname, port });
    if (
      address === undefined ||
      libc.symbols.bind(fd, address as Uint8Array<ArrayBuffer>, SOCKET_ADDRESS_SIZE) !== 0
    ) {
      const errno = address === undefined ? EINVAL : errnoOf(libc);
      // If IPv6 is disabled, `unsupported` selects the runtime's socket, which falls back to
      // 0.0.0.0.
      const code = hostname === "::" && errno !== EADDRINUSE ? "unsupported" : "unavailable";
      throw new CodedError(
        code,
        `Cannot bind UDP address "${hostname}" port ${port}: error ${errno}`,
      );
    }
    return bound(libc, fd, createPoller(libc, fd), gathering);
  } catch (error) {
    if (fd >= 0) libc.symbols.close(fd);
    libc.close();
    throw error;
  }
}

/**
 * Binds a socket through the C library if it is available and FFI is permitted, and otherwise with
 * `bindUdp`.
 *
 * A C library socket occupies a runtime thread while it waits, so use this for a server, not for
 * the many devices of an emulated fleet.
 *
 * @throws CodedError `unavailable` if the address cannot be bound.
 */
export function bindServerUdp(hostname: string, port: number): UdpBind {
  try {
    return bindUdpByLibrary(hostname, port);
  } catch (error) {
    if (codeOf(error) !== "unsupported") throw error;
    if (Deno.permissions.querySync({ name: "net" }).state !== "granted") {
      const message = `Cannot answer every peer on UDP port ${port} while outgoing connections ` +
        "are limited: enable IPv6 on this host, or remove permissions.allowedHosts";
      throw new CodedError("unavailable", message, { cause: error });
    }
    return bindUdp(hostname, port);
  }
}

function bound(libc: Libc, fd: number, poller: Poller, gathering: ReadBatching): UdpBind {
  const { symbols } = libc;
  const queue = createSendQueue(libc, fd);
  const receiveBufferBytes = optionOf(libc, fd, SO_RCVBUF);
  const throttle = new ReadThrottle(receiveBufferBytes);
  const receiver = createReceiver(libc, fd, throttle);
  let quietMs = (): number => 0;
  let isClosed = false;
  let isFlushDue = false;
  /**
   * The number of loops that use the socket. After `close`, the last one to finish closes the
   * descriptor.
   */
  let users = 0;

  const leave = (): void => {
    if (--users > 0 || !isClosed) return;
    poller.close();
    symbols.close(fd);
    libc.close();
  };
  const flush = (): void => {
    isFlushDue = false;
    if (isClosed || queue.flush()) return;
    isFlushDue = true;
    users++;
    void poller.writable().then(flush).finally(leave);
  };
  /** Waits for more datagrams, after a read that emptied the socket's buffer. */
  const waitForMore = async (count: number): Promise<void> => {
    const delayMs = throttle.delayMs(performance.now());
    const gatherMs = count > 0 ? gathering.delayMs(quietMs()) : 0;
    // The runtime's timers are too coarse for this delay.
    if (delayMs > 0) await symbols.usleep(Math.ceil(delayMs * 1000));
    else if (gatherMs > 0) await gathering.wait(gatherMs);
    else await poller.readable();
    throttle.noteWakeUp(performance.now());
  };
  return {
    port: portOf(libc, fd),
    receiveBufferBytes,
    async run(handler, quietMsNow = () => 0) {
      if (isClosed) return;
      users++;
      quietMs = quietMsNow;
      try {
        while (!isClosed) {
          const count = receiver.receive(handler);
          gathering.note(count, receiveBufferBytes);
          await (count < BATCH ? waitForMore(count) : nextTick());
        }
      } finally {
        leave();
      }
    },
    send(datagram, endpoint) {
      if (isClosed) return;
      queue.add(datagram, endpoint);
      throttle.noteSent(datagram.length);
      if (gathering.isWaiting && gathering.delayMs(quietMs()) === 0) gathering.end();
      if (isFlushDue) return;
      isFlushDue = true;
      // Datagrams that are sent in the same synchronous run share one system call.
      queueMicrotask(flush);
    },
    close() {
      if (isClosed) return;
      isClosed = true;
      poller.wake();
      gathering.end();
      users++;
      leave();
    },
  };
}

/** `receive` reads one batch and returns its size, which is `BATCH` if more may be waiting. */
function createReceiver(
  libc: Libc,
  fd: number,
  throttle: ReadThrottle,
): { receive(handler: DatagramHandler): number } {
  const iovecs = BATCH * HEADER_SIZE;
  const addresses = iovecs + BATCH * IOVEC_SIZE;
  const data = addresses + BATCH * ADDRESS_SIZE;
  const bytes = new Uint8Array(data + BATCH * RECEIVE_SIZE);
  const view = new DataView(bytes.buffer);
  const base = Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes));
  for (let i = 0; i < BATCH; i++) {
    const header = i * HEADER_SIZE;
    view.setBigUint64(header, base + BigInt(addresses + i * ADDRESS_SIZE), true);
    view.setUint32(header + 8, SOCKET_ADDRESS_SIZE, true);
    view.setBigUint64(header + 16, base + BigInt(iovecs + i * IOVEC_SIZE), true);
    view.setBigUint64(header + 24, 1n, true);
    view.setBigUint64(iovecs + i * IOVEC_SIZE, base + BigInt(data + i * RECEIVE_SIZE), true);
    view.setBigUint64(iovecs + i * IOVEC_SIZE + 8, BigInt(RECEIVE_SIZE), true);
  }
  const readEndpoint = createEndpointReader();
  return {
    receive(handler) {
      const count = libc.symbols.recvmmsg(fd, bytes, BATCH, MSG_DONTWAIT, null);
      if (count < 0) {
        const errno = errnoOf(libc);
        if (errno === EAGAIN) return 0;
        if (HARMLESS.includes(errno)) return BATCH;
        throw new CodedError(
          "internal",
          `Cannot receive from UDP socket for WireGuard: error ${errno}`,
        );
      }
      for (let i = 0; i < count; i++) {
        const start = data + i * RECEIVE_SIZE;
        const length = view.getUint32(i * HEADER_SIZE + LENGTH_OFFSET, true);
        throttle.noteReceived(length);
        const source = readEndpoint(bytes, addresses + i * ADDRESS_SIZE);
        handler(bytes.subarray(start, start + length), source);
      }
      return count;
    },
  };
}

function portOf({ symbols }: Libc, fd: number): number {
  const address = new Uint8Array(SOCKET_ADDRESS_SIZE);
  symbols.getsockname(fd, address, Uint32Array.of(SOCKET_ADDRESS_SIZE));
  return portAt(address, 0);
}

function optionOf({ symbols }: Libc, fd: number, name: number): number {
  const value = new Int32Array(1);
  symbols.getsockopt(fd, SOL_SOCKET, name, value, Uint32Array.of(4));
  return value[0] ?? 0;
}
