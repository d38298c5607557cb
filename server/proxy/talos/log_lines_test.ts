// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DataSchema } from "../../../proto/gen/talos/common_pb.ts";
import { decodeMessage, encodeMessage } from "../../../lib/rpc/grpc/service.ts";
import { MAX_LINE_BYTES, redactLog } from "./log_lines.ts";

async function pass(log: Buffer, size: number): Promise<Buffer> {
  async function* messages() {
    for (let at = 0; at < log.length; at += size) {
      yield encodeMessage(DataSchema, { bytes: log.subarray(at, at + size) });
    }
  }
  const replies = await Array.fromAsync(redactLog(messages(), () => ["a-known-node-token"]));
  return Buffer.concat(replies.map((reply) => decodeMessage(DataSchema, reply).bytes));
}

Deno.test("redactLog() finds secrets wherever the messages are split", async () => {
  const log = Buffer.from(
    "узел ?jointoken=abc x\r\n\ntalos.config=https://a:b@c\nlast a-known-node-token",
  );
  for (let size = 1; size <= log.length; size++) {
    strictEqual(
      String(await pass(log, size)),
      "узел ?jointoken=REDACTED x\r\n\ntalos.config=REDACTED\nlast REDACTED",
    );
  }
});

Deno.test("redactLog() keeps non-text bytes, and drops an oversized line", async () => {
  const binary = Buffer.from([0xff, 0, 0xc3, 10, 0x80]);
  deepStrictEqual(await pass(binary, 2), binary);
  const long = Buffer.from(`a\njointoken=${"x".repeat(2 * MAX_LINE_BYTES)}\nb\n`);
  strictEqual(String(await pass(long, 65_536)), "a\n[a line of more than 1 MiB is left out]\nb\n");
});
