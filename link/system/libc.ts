// SPDX-License-Identifier: AGPL-3.0-or-later

/** FFI bindings to the C library functions that the tunnel needs, on 64-bit Linux. @module */

import { openCLibrary } from "../../lib/base/c_library.ts";
import { CodedError } from "../../lib/base/errors.ts";

const SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  ioctl: { parameters: ["i32", "u64", "buffer"], result: "i32" },
  ioctlValue: { name: "ioctl", parameters: ["i32", "u64", "u64"], result: "i32" },
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  recvmmsg: { parameters: ["i32", "buffer", "u32", "i32", "pointer"], result: "i32" },
  sendmmsg: { parameters: ["i32", "buffer", "u32", "i32"], result: "i32" },
  getsockname: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  eventfd: { parameters: ["u32", "i32"], result: "i32" },
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
  usleep: { parameters: ["u32"], result: "i32", nonblocking: true },
  memcpy: { parameters: ["buffer", "pointer", "usize"], result: "pointer" },
  __errno_location: { parameters: [], result: "pointer" },
} as const satisfies Deno.ForeignLibraryInterface;

/** The opened C library. */
export type Libc = Deno.DynamicLibrary<typeof SYMBOLS>;

/**
 * Opens the C library.
 *
 * @throws CodedError `unsupported` if FFI is not permitted or no C library is found.
 */
export function openLibc(): Libc {
  return openCLibrary(SYMBOLS);
}

const ERRNO = new Int32Array(1);

/**
 * Returns `errno`. The value is valid only immediately after a failed call.
 *
 * It is read with `memcpy`, because the runtime's pointer view needs the FFI permission, which the
 * program has already revoked when most errors occur.
 */
export function errnoOf({ symbols }: Libc): number {
  symbols.memcpy(ERRNO, symbols.__errno_location(), 4n);
  return ERRNO[0] ?? 0;
}

const POLLIN = 0x0001;
const POLLOUT = 0x0004;
const POLL_FAILED = 0x0038;

/** Waits until a file descriptor is ready. */
export interface Poller {
  /**
   * Resolves when there is data to read or {@linkcode wake} was called. Returns false if the
   * descriptor has failed.
   */
  readable(): Promise<boolean>;
  /** Like `readable`, but waits for space to write. */
  writable(): Promise<boolean>;
  /** Ends all current and future waits. */
  wake(): void;
  /** Closes the poller's own eventfd. Call it after all waits have ended. */
  close(): void;
}

/**
 * Creates a poller. Each pending wait occupies one thread of the runtime.
 *
 * @throws CodedError `unsupported` if no more file descriptors are available.
 */
export function createPoller(libc: Libc, fd: number): Poller {
  const { symbols } = libc;
  const event = symbols.eventfd(0, 0);
  if (event < 0) {
    throw new CodedError(
      "unsupported",
      `Cannot open eventfd for the WireGuard tunnel: error ${errnoOf(libc)}`,
    );
  }
  // Two `struct pollfd` entries, each with the descriptor, the requested events and the returned
  // events.
  const create = (wanted: number): DataView<ArrayBuffer> => {
    const view = new DataView(new ArrayBuffer(16));
    view.setInt32(0, fd, true);
    view.setInt16(4, wanted, true);
    view.setInt32(8, event, true);
    view.setInt16(12, POLLIN, true);
    return view;
  };
  const wait = async (view: DataView<ArrayBuffer>): Promise<boolean> => {
    await symbols.poll(view, 2n, -1);
    return (view.getInt16(6, true) & POLL_FAILED) === 0;
  };
  const reading = create(POLLIN);
  const writing = create(POLLOUT);
  return {
    readable: () => wait(reading),
    writable: () => wait(writing),
    wake() {
      // The eventfd is never read, so it stays signalled.
      symbols.write(event, new Uint8Array([1, 0, 0, 0, 0, 0, 0, 0]), 8n);
    },
    close: () => void symbols.close(event),
  };
}
