// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends requests to the kernel over a netlink socket.
 *
 * A request blocks the thread, usually for a few microseconds: the kernel replies synchronously.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { errnoOf, type Libc } from "../system/libc.ts";
import { EAGAIN, EINTR, SOCK_CLOEXEC, SOL_SOCKET } from "../system/linux.ts";
import {
  encodeRequest,
  type NetlinkEnd,
  type NetlinkMessage,
  type NetlinkRequest,
  readMessages,
} from "./netlink.ts";

/** The netlink protocol for interfaces, addresses and traffic filters. */
export const NETLINK_ROUTE = 0;
/** The generic netlink protocol, whose message families are looked up by name. */
export const NETLINK_GENERIC = 16;

// Linux constants, identical on x86-64 and AArch64.
const AF_NETLINK = 16;
const SOCK_RAW = 3;
const SO_RCVTIMEO = 20;
const SOL_NETLINK = 270;
const NETLINK_CAP_ACK = 10;
const NETLINK_EXT_ACK = 11;

/** No datagram of a dump is larger. */
const RECEIVE_SIZE = 64 * 1024;
/** The receive timeout, in seconds. Even loading a kernel module takes less than one second. */
const TIMEOUT_SECONDS = 10;
/**
 * The maximum number of datagrams in one response. At about 100 peers each, no device reaches it.
 */
const MAX_DATAGRAMS = 100_000;

/** The kernel's response to a request. */
export interface NetlinkAnswer extends NetlinkEnd {
  readonly messages: readonly NetlinkMessage[];
  /** Whether the dumped data changed during the dump, so that entries may be missing. */
  readonly isInterrupted: boolean;
}

/** An open socket. */
export interface NetlinkSocket {
  /**
   * Sends a request and reads the response. A kernel error is returned, not thrown. The request's
   * memory is zeroed, because it may contain a key.
   *
   * @throws CodedError `unavailable` if there is no response, `internal` if it is malformed.
   */
  call(request: NetlinkRequest): NetlinkAnswer;
  close(): void;
}

/**
 * Opens a socket.
 *
 * @throws CodedError `unsupported` when this system does not support netlink.
 */
export function openNetlink(libc: Libc, protocol: number): NetlinkSocket {
  const { symbols } = libc;
  const fd = symbols.socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
  if (fd < 0) {
    throw new CodedError(
      "unsupported",
      `Cannot open netlink socket (to configure network interfaces) for protocol ${protocol}: error ${
        errnoOf(libc)
      }`,
    );
  }
  // Ask for errors that echo only the request's header and include an error text. Old kernels
  // reject both options and keep their default behaviour.
  for (const option of [NETLINK_CAP_ACK, NETLINK_EXT_ACK]) {
    symbols.setsockopt(fd, SOL_NETLINK, option, Int32Array.of(1), 4);
  }
  // `struct timeval`.
  symbols.setsockopt(
    fd,
    SOL_SOCKET,
    SO_RCVTIMEO,
    BigInt64Array.of(BigInt(TIMEOUT_SECONDS), 0n),
    16,
  );
  const buffer = new Uint8Array(RECEIVE_SIZE);
  let sequence = 0;
  let isClosed = false;

  const failed = (what: string): CodedError =>
    new CodedError(
      "unavailable",
      `Netlink request failed: ${what} returned error ${errnoOf(libc)}`,
    );
  const receive = (): Uint8Array => {
    while (true) {
      const length = Number(symbols.read(fd, buffer, BigInt(buffer.length)));
      if (length >= 0) return buffer.slice(0, length);
      const errno = errnoOf(libc);
      if (errno === EAGAIN) {
        throw new CodedError("unavailable", "Netlink request failed: the kernel did not reply");
      }
      if (errno !== EINTR) throw failed("reading");
    }
  };
  const collect = (): NetlinkAnswer => {
    const messages: NetlinkMessage[] = [];
    let isInterrupted = false;
    for (let piece = 0; piece < MAX_DATAGRAMS; piece++) {
      for (const message of readMessages(receive())) {
        // Skip late messages of an earlier request that was abandoned.
        if (message.sequence !== sequence) continue;
        isInterrupted ||= message.isInterrupted;
        if (message.end !== undefined) return { ...message.end, messages, isInterrupted };
        messages.push(message);
      }
    }
    throw new CodedError("internal", "Netlink request failed: the kernel's reply is incomplete");
  };
  return {
    call(request) {
      if (isClosed) {
        throw new CodedError(
          "unavailable",
          "Netlink request failed: socket closed before the request was sent to the Linux kernel",
        );
      }
      sequence = (sequence + 1) >>> 0;
      const bytes = encodeRequest(request, sequence) as Uint8Array<ArrayBuffer>;
      const written = Number(symbols.write(fd, bytes, BigInt(bytes.length)));
      const error = written === bytes.length ? undefined : failed("writing");
      bytes.fill(0);
      request.payload.fill(0);
      if (error !== undefined) throw error;
      return collect();
    },
    close() {
      if (isClosed) return;
      isClosed = true;
      symbols.close(fd);
    },
  };
}
