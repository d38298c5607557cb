// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { readExecResult } from "./exec.ts";

function frame(head: number, text: string): number[] {
  const bytes = [...new TextEncoder().encode(text)];
  return [
    head,
    ...bytes.length < 126 ? [bytes.length] : [126, bytes.length >> 8, bytes.length % 256],
    ...bytes,
  ];
}

/** Delivers one byte at a time. */
function read(...frames: number[][]) {
  return readExecResult(ReadableStream.from(frames.flat().map((byte) => Uint8Array.of(byte))));
}

Deno.test("readExecResult() joins fragments, and skips pings", async () => {
  const long = "é".repeat(200);
  deepStrictEqual(
    await read(
      frame(0x82, "\x01"),
      frame(0x02, `\x01${long}`),
      frame(0x89, "ping"),
      frame(0x80, "end"),
      frame(0x82, '\x03{"status":"Success"}'),
    ),
    { output: `${long}end`, error: "" },
  );
});

Deno.test("readExecResult() reports a failure, a missing status and an oversized frame", async () => {
  const failure = frame(0x82, '\x03{"status":"Failure","message":"exit code 2"}');
  deepStrictEqual((await read(failure)).error, "exit code 2");
  deepStrictEqual((await read(frame(0x82, "\x02no module\n"), failure)).error, "no module");
  await rejects(read(frame(0x82, "\x010 ok\n")), /ended before the command/);
  await rejects(read([0x82, 127]), /exceeds/);
});

Deno.test("readExecResult() leaves the command out of a URL in the error", async () => {
  const request = 'error sending request: Post "https://10.5.0.14:10250/exec/kube-system/a/b';
  const cause = '": remote error: tls: internal error';
  const message = `${request}?command=perl&command=${"%24x".repeat(500)}&output=1${cause}`;
  const status = frame(0x82, `\x03${JSON.stringify({ status: "Failure", message })}`);
  deepStrictEqual((await read(status)).error, request + cause);
});
