// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates a TUN interface, and reads and writes its packets.
 *
 * The kernel deletes the interface when the process exits, even after a crash.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { MTU } from "../wireguard/messages.ts";
import { createPoller, errnoOf, type Libc, openLibc, type Poller } from "../system/libc.ts";
import { AF_INET6, SOCK_CLOEXEC, SOCK_DGRAM } from "../system/linux.ts";
import { createFrameBuilder, FRAME_HEADER_SIZE, PACKET_LIMIT, splitFrame } from "./frames.ts";

/** An open interface. */
export interface TunInterface {
  /** Passes each packet from the kernel to the handler. The buffer is reused after the call. */
  run(handler: (packet: Uint8Array) => void): Promise<void>;
  /**
   * Writes a copy of a packet to the kernel before the current event-loop tick ends. The packet is
   * dropped if the kernel's queue is full.
   */
  write(packet: Uint8Array): void;
  close(): Promise<void>;
}

/** The configuration of a TUN interface. */
export interface TunOptions {
  /** At most 15 characters. */
  readonly name: string;
  /** 16 bytes. */
  readonly address: Uint8Array;
  /** The length of the prefix that is routed into the tunnel. */
  readonly prefixLength: number;
}

// Linux constants, identical on x86-64 and AArch64.
const O_RDWR = 2;
const O_NONBLOCK = 0o4000;
const O_CLOEXEC = 0o2000000;
const TUNSETIFF = 0x400454can;
const TUNSETOFFLOAD = 0x400454d0n;
const SIOCGIFFLAGS = 0x8913n;
const SIOCSIFFLAGS = 0x8914n;
const SIOCSIFADDR = 0x8916n;
const SIOCSIFMTU = 0x8922n;
const SIOCGIFINDEX = 0x8933n;
const IFF_TUN = 0x0001;
const IFF_NO_PI = 0x1000;
const IFF_VNET_HDR = 0x4000;
const IFF_UP = 0x0001;
/** TUN_F_CSUM and TUN_F_TSO6: the kernel hands over large segments of TCP without checksums. */
const OFFLOADS = 0x01n | 0x04n;

/** `struct ifreq`: the name, then a union. */
const IFREQ_SIZE = 40;
const IFREQ_VALUE = 16;
const NAME_LIMIT = 15;
/** Aligns the packet inside a frame to 16 bytes. */
const READ_OFFSET = 16 - FRAME_HEADER_SIZE;
const READ_SIZE = FRAME_HEADER_SIZE + PACKET_LIMIT;
/** The number of packets that are read before yielding to the event loop. */
const BATCH = 64;

/**
 * Creates an interface with an address and brings it up.
 *
 * @throws CodedError `unsupported` if the process lacks the privileges or the system has no TUN support.
 */
export function openTun(options: TunOptions): TunInterface {
  const libc = openLibc();
  const open: number[] = [];
  const closeAll = (): void => {
    for (const fd of open.splice(0)) libc.symbols.close(fd);
    libc.close();
  };
  const check = (what: string, result: number): number => {
    if (result >= 0) return result;
    const errno = errnoOf(libc);
    throw new CodedError(
      "unsupported",
      `Cannot use TUN (the network interface of the WireGuard tunnel): ${what} failed with error ${errno}`,
      {
        details: { errno },
      },
    );
  };
  try {
    const path = new TextEncoder().encode("/dev/net/tun\0");
    const fd = check("open", libc.symbols.open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC));
    open.push(fd);
    const control = check("socket", libc.symbols.socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    open.push(control);
    configure(options, (what, request, argument, isTun = false) => {
      check(what, libc.symbols.ioctl(isTun ? fd : control, request, argument));
    });
    check("offloads", libc.symbols.ioctlValue(fd, TUNSETOFFLOAD, OFFLOADS));
    return opened(libc, fd, createPoller(libc, fd), closeAll);
  } catch (error) {
    closeAll();
    throw error;
  }
}

type Ioctl = (what: string, request: bigint, argument: BufferSource, isTun?: boolean) => void;

function configure({ name, address, prefixLength }: TunOptions, ioctl: Ioctl): void {
  const request = (): { bytes: Uint8Array<ArrayBuffer>; view: DataView } => {
    const bytes = new Uint8Array(IFREQ_SIZE);
    bytes.set(new TextEncoder().encode(name).subarray(0, NAME_LIMIT));
    return { bytes, view: new DataView(bytes.buffer) };
  };
  const create = request();
  create.view.setInt16(IFREQ_VALUE, IFF_TUN | IFF_NO_PI | IFF_VNET_HDR, true);
  ioctl(`creation of "${name}"`, TUNSETIFF, create.bytes, true);
  const mtu = request();
  mtu.view.setInt32(IFREQ_VALUE, MTU, true);
  ioctl("setting the MTU", SIOCSIFMTU, mtu.bytes);
  const flags = request();
  ioctl("reading the flags", SIOCGIFFLAGS, flags.bytes);
  flags.view.setInt16(IFREQ_VALUE, flags.view.getInt16(IFREQ_VALUE, true) | IFF_UP, true);
  ioctl("bringing it up", SIOCSIFFLAGS, flags.bytes);
  const index = request();
  ioctl("reading the index", SIOCGIFINDEX, index.bytes);
  // `struct in6_ifreq`: address, length of the prefix, index.
  const assign = new Uint8Array(24);
  assign.set(address);
  const view = new DataView(assign.buffer);
  view.setUint32(16, prefixLength, true);
  view.setInt32(20, index.view.getInt32(IFREQ_VALUE, true), true);
  ioctl("setting the address", SIOCSIFADDR, assign);
}

function opened(libc: Libc, fd: number, poller: Poller, closeAll: () => void): TunInterface {
  const { symbols } = libc;
  let isClosed = false;
  let isFlushDue = false;
  let running: Promise<void> = Promise.resolve();

  const builder = createFrameBuilder((frame) =>
    isClosed || symbols.write(fd, frame as Uint8Array<ArrayBuffer>, BigInt(frame.length)) > 0
  );
  const flush = (): void => {
    isFlushDue = false;
    builder.flush();
  };
  /** Reads a batch of packets, and returns whether more may be waiting. */
  const drain = (
    buffer: Uint8Array<ArrayBuffer>,
    handler: (packet: Uint8Array) => void,
  ): boolean => {
    let count = 0;
    let length = 0;
    do {
      length = Number(symbols.read(fd, buffer, BigInt(READ_SIZE)));
      if (length > FRAME_HEADER_SIZE) count += splitFrame(buffer.subarray(0, length), handler);
    } while (length > 0 && count < BATCH);
    return length > 0;
  };
  const loop = async (handler: (packet: Uint8Array) => void): Promise<void> => {
    const buffer = new Uint8Array(READ_OFFSET + READ_SIZE).subarray(READ_OFFSET);
    while (!isClosed) {
      if (drain(buffer, handler)) {
        await nextTick();
      } else if (!await poller.readable() && !isClosed) {
        throw new CodedError("internal", "The tunnel stopped: the TUN interface no longer exists");
      }
    }
  };
  return {
    run(handler) {
      running = loop(handler);
      return running;
    },
    write(packet) {
      builder.add(packet);
      if (isFlushDue) return;
      isFlushDue = true;
      queueMicrotask(flush);
    },
    async close() {
      if (isClosed) return;
      isClosed = true;
      poller.wake();
      await running.catch(() => {});
      poller.close();
      closeAll();
    },
  };
}
