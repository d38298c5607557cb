// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The UDP sockets of thousands of machines in one thread, each with its own port.
 *
 * The runtime's sockets cost promises and a copy per datagram, and a pending read per socket. That
 * CPU time would be taken from the server under test, so these sockets share one `epoll` instead.
 *
 * @module
 */

import { openCLibrary } from "../../lib/base/c_library.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { createPoller, errnoOf, openLibc } from "../../link/system/libc.ts";
import { AF_INET6, MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_DGRAM } from "../../link/system/linux.ts";
import {
  type bindUdp,
  type DatagramHandler,
  RECEIVE_SIZE,
  type UdpEndpoint,
} from "../../link/udp/udp.ts";
import {
  createEndpointReader,
  portAt,
  SOCKET_ADDRESS_SIZE,
  socketAddress,
} from "../../link/udp/udp_address.ts";

const SYMBOLS = {
  epoll_create1: { parameters: ["i32"], result: "i32" },
  epoll_ctl: { parameters: ["i32", "i32", "i32", "buffer"], result: "i32" },
  epoll_wait: { parameters: ["i32", "buffer", "i32", "i32"], result: "i32" },
  // Lengths are declared as 32 bits, because numbers are cheaper to pass than BigInts.
  sendto: { parameters: ["i32", "buffer", "u32", "i32", "buffer", "u32"], result: "i32" },
  recvfrom: { parameters: ["i32", "buffer", "u32", "i32", "buffer", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

const EPOLL_CTL_ADD = 1;
const EPOLLIN = 1;

/** The size of `struct epoll_event` and the offset of its data, in words. Only x86-64 packs it. */
const EVENT = Deno.build.arch === "x86_64" ? { words: 3, data: 1 } : { words: 4, data: 2 };

/** Sockets that are read in one turn of the event loop. */
const BATCH = 256;

/** Returns a function that binds such sockets. The poller runs until the process exits. */
export function createSockets(): typeof bindUdp {
  const libc = openLibc();
  const symbols = { ...libc.symbols, ...openCLibrary(SYMBOLS).symbols };
  const checked = (call: string, result: number): number => {
    if (result < 0) throw new Error(`Cannot make a machine's socket: ${call}: ${errnoOf(libc)}`);
    return result;
  };
  const epoll = checked("epoll_create1", symbols.epoll_create1(SOCK_CLOEXEC));
  const handlers = new Map<number, DatagramHandler>();

  const buffer = new Uint8Array(RECEIVE_SIZE);
  const source = new Uint8Array(new ArrayBuffer(SOCKET_ADDRESS_SIZE));
  const sourceSize = new Uint32Array(new ArrayBuffer(4)).fill(SOCKET_ADDRESS_SIZE);
  const readEndpoint = createEndpointReader();
  const drain = (fd: number): void => {
    for (let handler = handlers.get(fd); handler !== undefined; handler = handlers.get(fd)) {
      const size = symbols.recvfrom(fd, buffer, buffer.length, MSG_DONTWAIT, source, sourceSize);
      if (size < 0) return;
      handler(buffer.subarray(0, size), readEndpoint(source, 0));
    }
  };
  const serve = async (): Promise<never> => {
    const poller = createPoller(libc, epoll);
    const events = new Int32Array(BATCH * EVENT.words);
    while (true) {
      const count = symbols.epoll_wait(epoll, events, BATCH, 0);
      for (let i = 0; i < count; i++) drain(events[i * EVENT.words + EVENT.data] ?? -1);
      await (count > 0 ? nextTick() : poller.readable());
    }
  };
  void serve();

  return (hostname, port) => {
    const fd = checked("socket", symbols.socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    const own = addressOf({ hostname, port });
    checked("bind", symbols.bind(fd, own, SOCKET_ADDRESS_SIZE));
    symbols.getsockname(fd, own, sourceSize);
    const closed = Promise.withResolvers<void>();
    let isClosed = false;
    let last:
      | { readonly endpoint: UdpEndpoint; readonly address: Uint8Array<ArrayBuffer> }
      | undefined;
    return {
      port: portAt(own, 0),
      run(handler) {
        const event = new Int32Array(EVENT.words);
        [event[0], event[EVENT.data]] = [EPOLLIN, fd];
        checked("epoll_ctl", symbols.epoll_ctl(epoll, EPOLL_CTL_ADD, fd, event));
        handlers.set(fd, handler);
        return closed.promise;
      },
      send(datagram, endpoint) {
        if (isClosed) return;
        if (last?.endpoint !== endpoint) last = { endpoint, address: addressOf(endpoint) };
        const bytes = datagram as Uint8Array<ArrayBuffer>;
        // A datagram that the kernel does not accept is dropped, as in a real network.
        symbols.sendto(fd, bytes, bytes.length, MSG_DONTWAIT, last.address, SOCKET_ADDRESS_SIZE);
      },
      close() {
        if (isClosed) return;
        isClosed = true;
        handlers.delete(fd);
        symbols.close(fd);
        closed.resolve();
      },
    };
  };
}

function addressOf(endpoint: UdpEndpoint): Uint8Array<ArrayBuffer> {
  const address = socketAddress(endpoint);
  if (address === undefined) throw new Error(`"${endpoint.hostname}" is not an IP address`);
  return address as Uint8Array<ArrayBuffer>;
}
