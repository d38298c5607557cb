// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { formatHead, parseReplyHead, parseRequestHead } from "./head.ts";

Deno.test("parseRequestHead() rejects ambiguous heads that allow request smuggling", () => {
  for (
    const lines of [
      "content-length: 1\r\ntransfer-encoding: chunked",
      "content-length: 1\r\nContent-Length: 1",
      "content-length: +1",
      "content-length: 1\xa0",
      "content-length : 1",
      "transfer-encoding: gzip, chunked",
      "a: b\nc: d",
      "a: b\r\n folded",
      "a: \0",
      ": b",
      "host: y",
    ]
  ) {
    const text = `POST / HTTP/1.1\r\nhost: x\r\n${lines}`;
    throws(() => parseRequestHead(text), { code: "invalidArgument" }, lines);
  }
});

Deno.test("parseReplyHead() tells where the body ends", () => {
  const framing = (rest: string, method = "GET") =>
    parseReplyHead(`HTTP/1.1 ${rest}`, method).framing;
  deepStrictEqual([
    framing("200 OK\r\nContent-Length:\t7 "),
    framing("200 OK\r\nContent-Length: 7", "HEAD"),
    framing("200\r\nTransfer-Encoding: Chunked"),
    framing("200 OK"),
    framing("101 Switching Protocols"),
  ], [7, 0, "chunked", "close", 0]);
});

Deno.test("formatHead() refuses a value that would become a second header", () => {
  // U+010A is a line feed once it is cut to a byte.
  for (const value of ["a\r\nb: c", "a\u010ab: c"]) {
    throws(() => formatHead("HTTP/1.1 200 OK", ["x", value]), TypeError);
  }
});
