// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client's side of gRPC-web, for tests. @module */

import { strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";

/** The content type of a call. */
export const WEB = { "content-type": "application/grpc-web+proto" };

/** A message with its prefix. */
export function framed(message: Uint8Array | string = ""): Buffer<ArrayBuffer> {
  const frame = Buffer.concat([Buffer.alloc(5), Buffer.from(message)]);
  frame.writeUInt32BE(frame.length - 5, 1);
  return frame;
}

/** Reads a whole reply, which has to end with its trailers. */
export async function readWebReply(
  reply: Response,
): Promise<{ messages: Buffer[]; code: number; trailers: string }> {
  let rest = Buffer.from(await reply.arrayBuffer());
  const messages: Buffer[] = [];
  while (rest[0] === 0) {
    const end = 5 + rest.readUInt32BE(1);
    messages.push(rest.subarray(5, end));
    rest = rest.subarray(end);
  }
  strictEqual(rest[0], 0x80, String(rest));
  strictEqual(rest.readUInt32BE(1), rest.length - 5);
  const trailers = decodeURIComponent(rest.toString("latin1", 5));
  return { messages, code: Number(/^grpc-status: (\d+)\r\n/.exec(trailers)?.[1]), trailers };
}
