// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Strictly parses the start line and headers of an HTTP/1.1 message.
 *
 * To prevent request smuggling, ambiguous input is rejected: a bare LF, a folded line, a space
 * before the colon, two lengths, or a length together with chunked encoding.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../base/errors.ts";
import type { FrameReader } from "../http2/frame_reader.ts";

/** Where a body ends: after so many bytes, after its last chunk, or with the connection. */
export type Framing = number | "chunked" | "close";

/** The fields that request heads and reply heads share. */
interface Head {
  /** Alternating lower-case names and values, in the order received. */
  readonly fields: readonly string[];
  readonly framing: Framing;
  /** Whether the connection may carry another message afterwards. */
  readonly keepAlive: boolean;
}

/** The head of a request. */
export interface RequestHead extends Head {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
}

/** The head of a reply. */
export interface ReplyHead extends Head {
  readonly status: number;
}

const TOKEN = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;
const FIELD_VALUE = /^[\t -~\x80-\xff]*$/;

/** The error for a malformed HTTP message. */
export function malformed(reason: string): CodedError {
  return new CodedError("invalidArgument", `The HTTP message is malformed: ${reason}`);
}

/**
 * The text before the next `end`, or `undefined` when the connection ends first. Throws
 * `resourceExhausted` when there is none within `maxBytes`.
 */
export async function readUntil(
  reader: FrameReader,
  end: string,
  maxBytes: number,
): Promise<string | undefined> {
  for (let seen = 0;;) {
    const { buffer, byteOffset, length } = reader.unread;
    const unread = Buffer.from(buffer, byteOffset, length);
    // Search only the new bytes, plus an overlap in case the delimiter spans two reads.
    const at = unread.indexOf(end, Math.max(0, seen - end.length), "latin1");
    if ((at < 0 ? length - end.length : at) > maxBytes) {
      throw new CodedError(
        "resourceExhausted",
        `The HTTP head (start line and headers) is longer than ${maxBytes} bytes`,
      );
    }
    if (at >= 0) {
      reader.skip(at + end.length);
      return unread.toString("latin1", 0, at);
    }
    seen = length;
    if ((await reader.read()) === null) return undefined;
  }
}

/** The next head as text, without the empty line after it; see {@linkcode readUntil}. */
export function readHead(reader: FrameReader, maxBytes: number): Promise<string | undefined> {
  return readUntil(reader, "\r\n\r\n", maxBytes);
}

/** Parses the head of a request. Throws `invalidArgument`. */
export function parseRequestHead(text: string): RequestHead {
  const [first = "", ...lines] = text.split("\r\n");
  const [, method, target, minor] = /^([A-Z]+) ([!-~]+) HTTP\/1\.([01])$/.exec(first) ?? [];
  if (method === undefined || target === undefined) throw malformed("it is not HTTP/1.1");
  const fields = parseFields(lines);
  const framing = framingOf(fields) ?? 0;
  if (minor === "0") {
    if (framing === "chunked") throw malformed("HTTP/1.0 has no chunks");
    return { method, target, fields, framing, keepAlive: false };
  }
  const host = findField(fields, "host");
  if (host === undefined || host.includes(",")) throw malformed("it needs exactly one Host header");
  return { method, target, fields, framing, keepAlive: !hasToken(fields, "connection", "close") };
}

/** Parses the head of the reply to a request with the given method. Throws `invalidArgument`. */
export function parseReplyHead(text: string, method: string): ReplyHead {
  const [first = "", ...lines] = text.split("\r\n");
  const match = /^HTTP\/1\.1 (\d{3})(?: [\t -~\x80-\xff]*)?$/.exec(first);
  if (match === null) throw malformed("it is not HTTP/1.1");
  const status = Number(match[1]);
  const fields = parseFields(lines);
  const isEmpty = method === "HEAD" || status < 200 || status === 204 || status === 304;
  const framing = isEmpty ? 0 : framingOf(fields) ?? "close";
  const keepAlive = framing !== "close" && !hasToken(fields, "connection", "close");
  return { status, fields, framing, keepAlive };
}

function parseFields(lines: readonly string[]): string[] {
  const fields: string[] = [];
  for (const line of lines) {
    const colon = line.indexOf(":");
    const name = line.slice(0, Math.max(0, colon));
    if (!TOKEN.test(name) || !FIELD_VALUE.test(line)) throw malformed("a header is not valid");
    // Do not use `trim`: it treats byte A0 as whitespace, and other parsers do not.
    let [start, end] = [colon + 1, line.length];
    while (start < end && line.charCodeAt(start) <= 0x20) start++;
    while (end > start && line.charCodeAt(end - 1) <= 0x20) end--;
    fields.push(name.toLowerCase(), line.slice(start, end));
  }
  return fields;
}

function framingOf(fields: readonly string[]): Framing | undefined {
  const encoding = findField(fields, "transfer-encoding")?.toLowerCase();
  const length = findField(fields, "content-length");
  if (encoding === undefined && length === undefined) return undefined;
  if (encoding === "chunked" && length === undefined) return "chunked";
  if (encoding === undefined && /^\d{1,15}$/.test(length ?? "")) return Number(length);
  throw malformed("its Content-Length or Transfer-Encoding header is invalid, or both are set");
}

/** The value of a lower-case name; several are joined by commas. */
export function findField(fields: readonly string[], name: string): string | undefined {
  let found: string | undefined;
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at] !== name) continue;
    found = found === undefined ? fields[at + 1] : `${found}, ${fields[at + 1]}`;
  }
  return found;
}

/** Whether a field that is a list, such as `connection`, has a lower-case word. */
export function hasToken(fields: readonly string[], name: string, token: string): boolean {
  return findField(fields, name)?.split(",").some((word) => word.trim().toLowerCase() === token) ??
    false;
}

/** Throws `TypeError` for an invalid name or value, which could inject another header. */
export function checkFields(fields: readonly string[]): void {
  for (let at = 0; at < fields.length; at += 2) {
    if (TOKEN.test(fields[at] ?? "") && FIELD_VALUE.test(fields[at + 1] ?? "")) continue;
    throw new TypeError(`Cannot send the header ${JSON.stringify(fields[at])}: it is not one line`);
  }
}

/** Encodes a head as Latin-1 bytes. Throws like {@linkcode checkFields}. */
export function formatHead(firstLine: string, fields: readonly string[]): Uint8Array {
  checkFields(fields);
  let text = `${firstLine}\r\n`;
  for (let at = 0; at < fields.length; at += 2) text += `${fields[at]}: ${fields[at + 1]}\r\n`;
  return Buffer.from(`${text}\r\n`, "latin1");
}
