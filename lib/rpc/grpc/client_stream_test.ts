// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { codeOf } from "../../base/errors.ts";
import type { H2Stream } from "../http2/h2_stream.ts";
import { type HeaderBlock, Known } from "../http2/hpack_decoder.ts";
import type { HeaderTemplate } from "../http2/hpack_encoder.ts";
import type { Session } from "../http2/session.ts";
import { ClientStream } from "./client_stream.ts";

const MAX_MESSAGE_BYTES = 400_000;
const WINDOW_BYTES = 100_000;

/** A stream whose replies all arrive before the first is read. A string is sent uncompressed. */
function receive(replies: readonly (Uint8Array | string)[], encoding = "gzip") {
  const stream = new ClientStream("/test.Echo/Count", {}, WINDOW_BYTES);
  const flow = { owedBytes: 0 };
  const session = { limits: { maxMessageBytes: MAX_MESSAGE_BYTES }, open: () => h2 } as unknown;
  const consume = (bytes: number): number => flow.owedBytes -= bytes;
  const h2 = { session, consume, reset() {} } as unknown as H2Stream;
  const headers = (known: Record<number, string>) =>
    ({ known, fields: [] }) as unknown as HeaderBlock;
  const { call } = stream;
  call.open(session as Session, {} as HeaderTemplate);
  call.onHeaders(
    headers({
      [Known.Status]: "200",
      [Known.ContentType]: "application/grpc",
      [Known.Encoding]: encoding,
    }),
    false,
  );
  for (const reply of replies) {
    const framed = Buffer.concat([new Uint8Array(5), Buffer.from(reply)]);
    framed[0] = Number(typeof reply !== "string");
    framed.writeUInt32BE(reply.length, 1);
    flow.owedBytes += framed.length;
    call.onData(new Uint8Array(framed), 0, framed.length, false);
  }
  call.onHeaders(headers({ [Known.GrpcStatus]: "0" }), true);
  return { messages: stream.messages, flow };
}

/** The texts of the replies, followed by the code of the error, if any. */
async function read({ messages }: ReturnType<typeof receive>): Promise<unknown[]> {
  const seen: unknown[] = [];
  try {
    for await (const message of messages) seen.push(Buffer.from(message).toString());
  } catch (error) {
    seen.push(codeOf(error));
  }
  return seen;
}

Deno.test("replies that wait keep their order and bounds, whatever their compression", async () => {
  const large = "x".repeat(300_000);
  const texts = [
    "a",
    "",
    "",
    "bc",
    large,
    "d",
    "",
    "e",
    ...Array.from({ length: 700 }, (_, at) => `${at}`.repeat(300)),
  ];
  const replies = texts.map((text, at) => at % 100 === 5 ? text : gzipSync(text));
  deepStrictEqual(await read(receive(replies)), texts);
  const twoMembers = Buffer.concat([gzipSync("b"), gzipSync("c")]);
  deepStrictEqual(await read(receive(["a", twoMembers, gzipSync("d")])), ["a", "bc", "d"]);
});

Deno.test("a waiting reply that cannot be decompressed ends the stream after the earlier ones", async () => {
  const [b, d] = [gzipSync("b"), gzipSync("d")];
  const wrongChecksum = gzipSync("c").fill(0, 13, 17);
  for (const damaged of [wrongChecksum, b.subarray(0, -1), Buffer.from("no gzip")]) {
    deepStrictEqual(await read(receive(["a", b, damaged, d])), ["a", "b", "internal"]);
  }
  const tooLarge = gzipSync(new Uint8Array(MAX_MESSAGE_BYTES + 1));
  deepStrictEqual(await read(receive(["a", b, tooLarge, d])), ["a", "b", "resourceExhausted"]);
  deepStrictEqual(await read(receive(["a", b, d], "identity")), ["a", "internal"]);
});

Deno.test("waiting replies count against the window with their compressed size", async () => {
  const zeros = gzipSync(new Uint8Array(32_768));
  strictEqual(receive(Array(100).fill(zeros)).flow.owedBytes, 0);
  const full = receive(
    Array(2 * Math.ceil(WINDOW_BYTES / 1000)).fill(gzipSync("x".repeat(1000), { level: 0 })),
  );
  ok(full.flow.owedBytes > WINDOW_BYTES / 2);
  await read(full);
  strictEqual(full.flow.owedBytes, 0);
});
