// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and decodes Linux netlink messages and their attributes.
 *
 * Constants come from `linux/netlink.h`. All supported platforms are little-endian.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../lib/base/errors.ts";

/** Flags of a request. */
export const ACKNOWLEDGED = 0x0004;
export const DUMP = 0x0300;
export const CREATE_NEW = 0x0600;

/** The flag of an attribute that contains nested attributes. */
export const NESTED = 0x8000;

const REQUEST = 0x0001;
const DUMP_INTERRUPTED = 0x0010;
const CAPPED = 0x0100;
const HAS_TEXT = 0x0200;
const TYPE_ERROR = 2;
const TYPE_DONE = 3;
const TYPE_MASK = 0x3fff;
const HEADER_SIZE = 16;
const ATTRIBUTE_HEADER_SIZE = 4;
const MAX_ATTRIBUTE_SIZE = 0xffff;
const ERROR_TEXT = 1;

/** A request without its sequence number. */
export interface NetlinkRequest {
  readonly type: number;
  readonly flags: number;
  readonly payload: Uint8Array;
}

/** A received message. The payload is a view of the receive buffer. */
export interface NetlinkMessage {
  readonly type: number;
  readonly sequence: number;
  /** Whether the dumped data changed during the dump. */
  readonly isInterrupted: boolean;
  /** Set on the last message of a response. */
  readonly end?: NetlinkEnd;
  readonly payload: Uint8Array;
}

/** The final status of a request. */
export interface NetlinkEnd {
  /** 0 for success. */
  readonly errno: number;
  /** The kernel's error text; usually empty. */
  readonly text: string;
}

/** One attribute; the payload is a view. */
export interface NetlinkAttribute {
  readonly type: number;
  readonly payload: Uint8Array;
}

/** Concatenates byte arrays. */
export function concat(...pieces: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(pieces));
}

/** Encodes a NUL-terminated string. */
export function zeroTerminated(text: string): Uint8Array {
  return new TextEncoder().encode(`${text}\0`);
}

/** Decodes a string up to the first NUL byte. */
export function textOf(payload: Uint8Array): string {
  const end = payload.indexOf(0);
  return new TextDecoder().decode(end < 0 ? payload : payload.subarray(0, end));
}

/** Encodes an unsigned 16-bit integer. */
export function uint16(value: number): Uint8Array {
  return Uint8Array.of(value & 0xff, value >>> 8);
}

/** Encodes an unsigned 32-bit integer. */
export function uint32(value: number): Uint8Array {
  return Uint8Array.of(value & 0xff, value >>> 8 & 0xff, value >>> 16 & 0xff, value >>> 24);
}

/**
 * Encodes an attribute, padded to a multiple of 4 bytes.
 *
 * @throws CodedError `outOfRange` when the payload is too long for the 16 bits of its length.
 */
export function attribute(type: number, ...payload: readonly Uint8Array[]): Uint8Array {
  const length = payload.reduce((sum, piece) => sum + piece.length, ATTRIBUTE_HEADER_SIZE);
  if (length > MAX_ATTRIBUTE_SIZE) {
    throw new CodedError(
      "outOfRange",
      `Cannot write netlink attribute ${type}: ${length} bytes exceed the maximum attribute size`,
    );
  }
  const padding = new Uint8Array(aligned(length) - length);
  return concat(uint16(length), uint16(type), ...payload, padding);
}

/** Encodes a request with its netlink header. */
export function encodeRequest(
  { type, flags, payload }: NetlinkRequest,
  sequence: number,
): Uint8Array {
  const length = HEADER_SIZE + payload.length;
  const port = uint32(0);
  return concat(
    uint32(length),
    uint16(type),
    uint16(flags | REQUEST),
    uint32(sequence),
    port,
    payload,
  );
}

/**
 * Reads the messages of one datagram.
 *
 * @throws CodedError `internal` when they are malformed.
 */
export function readMessages(bytes: Uint8Array): NetlinkMessage[] {
  const view = viewOf(bytes);
  const messages: NetlinkMessage[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = at + HEADER_SIZE <= bytes.length ? view.getUint32(at, true) : 0;
    if (length < HEADER_SIZE || length > bytes.length - at) throw malformed("message", at);
    const type = view.getUint16(at + 4, true);
    const flags = view.getUint16(at + 6, true);
    const payload = bytes.subarray(at + HEADER_SIZE, at + length);
    messages.push({
      type,
      sequence: view.getUint32(at + 8, true),
      isInterrupted: (flags & DUMP_INTERRUPTED) !== 0,
      payload,
      ...(type === TYPE_ERROR || type === TYPE_DONE ? { end: readEnd(type, flags, payload) } : {}),
    });
    at += aligned(length);
  }
  return messages;
}

/**
 * Reads the status of an `NLMSG_ERROR` message (0 is success) or of the `NLMSG_DONE` that ends a
 * dump.
 */
function readEnd(type: number, flags: number, payload: Uint8Array): NetlinkEnd {
  const view = viewOf(payload);
  // Old kernels may end a dump without an error number.
  if (payload.length < 4 && type === TYPE_ERROR) throw malformed("error", 0);
  const errno = payload.length < 4 ? 0 : 0 - view.getInt32(0, true);
  if ((flags & HAS_TEXT) === 0) return { errno, text: "" };
  let at = 4;
  if (type === TYPE_ERROR) {
    // The error echoes the request, or only its header. The echo may contain a key, so it is
    // skipped unread.
    if (payload.length < 4 + HEADER_SIZE) throw malformed("error", 4);
    at += flags & CAPPED ? HEADER_SIZE : aligned(view.getUint32(4, true));
  }
  if (at > payload.length) throw malformed("error", at);
  const texts = readAttributes(payload.subarray(at)).filter(({ type }) => type === ERROR_TEXT);
  return { errno, text: texts.map(({ payload }) => textOf(payload)).join(" ") };
}

/**
 * Reads a sequence of attributes.
 *
 * @throws CodedError `internal` when they are malformed.
 */
export function readAttributes(bytes: Uint8Array): NetlinkAttribute[] {
  const view = viewOf(bytes);
  const attributes: NetlinkAttribute[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = at + ATTRIBUTE_HEADER_SIZE <= bytes.length ? view.getUint16(at, true) : 0;
    if (length < ATTRIBUTE_HEADER_SIZE || length > bytes.length - at) {
      throw malformed("attribute", at);
    }
    attributes.push({
      type: view.getUint16(at + 2, true) & TYPE_MASK,
      payload: bytes.subarray(at + ATTRIBUTE_HEADER_SIZE, at + length),
    });
    at += aligned(length);
  }
  return attributes;
}

/**
 * Reads the attributes that follow a fixed-size header.
 *
 * @throws CodedError `internal` if the header is truncated or an attribute is malformed.
 */
export function attributesAfter(headerSize: number, payload: Uint8Array): NetlinkAttribute[] {
  if (payload.length < headerSize) throw malformed("header", 0);
  return readAttributes(payload.subarray(headerSize));
}

/** A `DataView` over exactly the given bytes. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** The error for a malformed kernel message. It never includes the message's bytes. */
export function malformed(what: string, at: number): CodedError {
  return new CodedError(
    "internal",
    `Cannot read netlink ${what} from the Linux kernel: malformed at byte ${at}`,
  );
}

function aligned(length: number): number {
  return (length + 3) & ~3;
}
