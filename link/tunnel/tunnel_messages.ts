// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The messages between the main thread and the tunnel's worker thread.
 *
 * Flow control is credit-based, so a slow reader slows the sender instead of filling memory.
 *
 * @module
 */

import { CodedError, codeOf, type ErrorCode } from "../../lib/base/errors.ts";
import type { PortRange } from "../../lib/base/port_range.ts";
import type { PeerConfig, PeerStats } from "../peers.ts";
import type { CipherBuild } from "../wireguard/cipher.ts";
import type { StreamMessage } from "./message_ring.ts";

/** The initial credit of a stream: the bytes that may be in transit in each direction. */
export const STREAM_CREDIT = 256 * 1024;
/** Credit is given back in steps of this size, not for every read or write. */
export const CREDIT_STEP = STREAM_CREDIT / 2;

/** The first message to the worker thread: the shared memory of the two directions. */
export interface ChannelMemory {
  readonly toThread: SharedArrayBuffer;
  readonly fromThread: SharedArrayBuffer;
}

/** An error, serialized for the other thread. */
export interface ErrorMessage {
  readonly code: ErrorCode;
  readonly message: string;
}

/** The options of the device; see `DeviceOptions`. */
export interface StartMessage {
  readonly privateKey: string;
  readonly port: number;
  readonly bindAddress?: string;
  readonly address: string;
  /** As in `DeviceOptions`. */
  readonly openPorts?: readonly PortRange[];
}

/**
 * Which TCP stack runs inside the tunnel: the user-space stack in the worker thread, or the
 * kernel's with a TUN interface or with kernel WireGuard.
 */
export type InnerKind = "user" | "tun" | "kernel";

/** A request from the main thread. It is sent with an ID, which the reply repeats. */
export type Request =
  | { readonly kind: "start"; readonly inner: InnerKind; readonly options: StartMessage }
  | { readonly kind: "listen"; readonly port: number }
  | { readonly kind: "dial"; readonly address: string; readonly port: number }
  | { readonly kind: "putPeer"; readonly peer: string; readonly config: PeerConfig }
  | { readonly kind: "removePeer"; readonly peer: string }
  | { readonly kind: "stats"; readonly ids: readonly string[] | undefined }
  | { readonly kind: "close" };

/** A message from the main thread to the worker thread. */
export type ToThread =
  | { readonly kind: "request"; readonly id: number; readonly request: Request }
  | { readonly kind: "cancel"; readonly id: number }
  | { readonly kind: "closeListener"; readonly listener: number }
  | StreamMessage
  | { readonly kind: "closeWrite"; readonly stream: number }
  | { readonly kind: "closeStream"; readonly stream: number }
  | { readonly kind: "attach"; readonly way: number; readonly endpoint: string }
  | { readonly kind: "packet"; readonly way: number; readonly bytes: Uint8Array }
  | { readonly kind: "detach"; readonly way: number };

/** The reply to a request. */
export interface Reply {
  /** The handle of a listener or a stream. */
  readonly handle?: number;
  readonly port?: number;
  /** The UDP receive buffer size of the started device; absent if it is the system's default. */
  readonly receiveBufferBytes?: number;
  /** Absent if the kernel encrypts. */
  readonly cipher?: CipherBuild;
  readonly stats?: Map<string, PeerStats>;
}

/** A message from the worker thread to the main thread. */
export type FromThread =
  | { readonly kind: "reply"; readonly id: number; readonly reply: Reply }
  | { readonly kind: "error"; readonly id: number; readonly error: ErrorMessage }
  | {
    readonly kind: "accepted";
    readonly listener: number;
    readonly stream: number;
    readonly remoteAddress: string;
    readonly remotePort: number;
  }
  | StreamMessage
  | { readonly kind: "end"; readonly stream: number }
  | { readonly kind: "broken"; readonly stream: number; readonly error: ErrorMessage }
  | { readonly kind: "packet"; readonly way: number; readonly bytes: Uint8Array }
  | { readonly kind: "detached"; readonly way: number; readonly error: ErrorMessage }
  | { readonly kind: "failed"; readonly error: ErrorMessage };

/** Posts a message to the main thread, and transfers the given buffers with it. */
export type Post = (message: FromThread, transfer: ArrayBuffer[]) => void;

/** Serializes an error for the other thread. */
export function errorMessage(error: unknown): ErrorMessage {
  return {
    code: codeOf(error) ?? "internal",
    message: error instanceof Error ? error.message : String(error),
  };
}

/** Deserializes an error from the other thread. */
export function errorOf({ code, message }: ErrorMessage): CodedError {
  return new CodedError(code, message);
}
