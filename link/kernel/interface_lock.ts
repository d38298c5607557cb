// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A lock that shows whether a running process owns the kernel WireGuard interface.
 *
 * The interface outlives a killed process and does not record its owner. The lock is an abstract
 * Unix socket: it is in the same network namespace and disappears with its process.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { errnoOf, type Libc } from "../system/libc.ts";
import { EADDRINUSE, SOCK_CLOEXEC, SOCK_DGRAM } from "../system/linux.ts";
import { concat, uint16 } from "./netlink.ts";

const AF_UNIX = 1;

/**
 * Takes the lock of an interface.
 *
 * @returns The descriptor that holds it, or `undefined` when another process does.
 * @throws CodedError `unsupported` when this system has no such sockets.
 */
export function lockInterface(libc: Libc, name: string): number | undefined {
  const { symbols } = libc;
  const fd = symbols.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) throw refused(libc, "socket");
  // `struct sockaddr_un`: an abstract name starts with a NUL byte and has no terminator.
  const text = new TextEncoder().encode(`\0${lockName(name)}`);
  const address = concat(uint16(AF_UNIX), text) as Uint8Array<ArrayBuffer>;
  if (symbols.bind(fd, address, address.length) === 0) return fd;
  const isTaken = errnoOf(libc) === EADDRINUSE;
  const error = isTaken ? undefined : refused(libc, "bind");
  symbols.close(fd);
  if (error !== undefined) throw error;
  return undefined;
}

/** The name of the lock socket, which `ss -x` shows after an "@". */
export function lockName(name: string): string {
  return `batuta-${name}`;
}

function refused(libc: Libc, what: string): CodedError {
  return new CodedError(
    "unsupported",
    `Cannot lock the WireGuard interface: ${what} failed with error ${errnoOf(libc)}`,
  );
}
