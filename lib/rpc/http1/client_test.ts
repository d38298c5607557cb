// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { codeOf } from "../../base/errors.ts";
import type { ByteStream } from "../stream/stream.ts";
import { type HttpRequest, openHttpConnection, readText } from "./client.ts";

const REQUEST: HttpRequest = { method: "GET", target: "/a?b=c", headers: { accept: "*/*" } };

/** A fake server that sends `reply` a few bytes at a time and then closes the connection. */
function streamOf(reply: string, sent: string[] = []): ByteStream {
  const bytes = new TextEncoder().encode(reply);
  let at = 0;
  return {
    read: (buffer) => {
      const part = bytes.subarray(at, at + Math.min(3, buffer.length));
      buffer.set(part);
      at += part.length;
      return Promise.resolve(part.length === 0 ? null : part.length);
    },
    write: (data) => {
      sent.push(new TextDecoder().decode(data));
      return Promise.resolve(data.length);
    },
    closeWrite: () => Promise.resolve(),
    close: () => {},
  };
}

const REPLIES: readonly [what: string, reply: string, text: string, reusable: boolean][] = [
  ["a length", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello and more", "hello", true],
  [
    "chunks",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhell\r\n1;x=y\r\no\r\n0\r\n\r\n",
    "hello",
    true,
  ],
  ["neither", "HTTP/1.1 200 OK\r\n\r\nhello", "hello", false],
  ["no body", "HTTP/1.1 204 No Content\r\n\r\n", "", true],
  ["a 1xx response before it", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 \r\n\r\n", "", true],
  [
    "connection: close",
    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    "",
    false,
  ],
];

for (const [what, reply, text, reusable] of REPLIES) {
  Deno.test(`openHttpConnection() reads a reply with ${what}`, async () => {
    const sent: string[] = [];
    const connection = openHttpConnection(streamOf(reply, sent), "host:1");
    strictEqual(await readText(await connection.send(REQUEST), 100), text);
    strictEqual(connection.isReusable, reusable);
    deepStrictEqual(sent, ["GET /a?b=c HTTP/1.1\r\nhost: host:1\r\naccept: */*\r\n\r\n"]);
  });
}

const DAMAGED: Readonly<Record<string, string>> = {
  "another protocol": "SSH-2.0-x\r\n",
  "a bare line end": "HTTP/1.1 200 OK\n\n",
  "two lengths": "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab",
  "a length and chunks":
    "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
  "an early end": "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab",
  "a damaged chunk": "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\nabc\r\n0\r\n\r\n",
  "an endless line": `HTTP/1.1 200 ${"x".repeat(20_000)}`,
  "endless headers": `HTTP/1.1 200 OK\r\n${"a: b\r\n".repeat(200)}\r\n`,
};

for (const [what, reply] of Object.entries(DAMAGED)) {
  Deno.test(`openHttpConnection() refuses ${what}`, async () => {
    const connection = openHttpConnection(streamOf(reply), "host:1");
    await rejects(
      async () => await readText(await connection.send(REQUEST), 100),
      (error) => codeOf(error) === "unavailable",
    );
    strictEqual(connection.isReusable, false);
  });
}

Deno.test("readText() rejects a body that exceeds the limit", async () => {
  const reply = "HTTP/1.1 200 OK\r\ncontent-length: 101\r\n\r\n" + "a".repeat(101);
  const connection = openHttpConnection(streamOf(reply), "host:1");
  const response = await connection.send(REQUEST);
  await rejects(readText(response, 100), (error) => codeOf(error) === "resourceExhausted");
});

Deno.test("a gzip reply is decompressed, up to the size limit", async () => {
  const read = (bytes: Uint8Array, maxBytes: number) => {
    const headers = new Map([["content-encoding", "gzip"]]);
    const body = Readable.from([bytes.subarray(0, 9), bytes.subarray(9)]);
    return readText({ status: 200, headers, body }, maxBytes);
  };
  const text = "pod ".repeat(1_000);
  strictEqual(await read(gzipSync(text), 4_000), text);
  await rejects(read(gzipSync(text), 3_999), /larger than 3999 bytes/);
  await rejects(read(gzipSync(text).subarray(0, 20), 4_000), /no valid gzip/);
});
