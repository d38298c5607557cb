// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends the output and the status of a command over the WebSocket of an `exec` request. @module */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import type { HttpReply, HttpUpgrade } from "./http.ts";
import { failure, type KubernetesReply } from "./messages.ts";

/** From RFC 6455. */
const KEY_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const PROTOCOL = "v5.channel.k8s.io";

export function answerExec(
  headers: ReadonlyMap<string, string>,
  { body, execError }: KubernetesReply,
): HttpReply | HttpUpgrade {
  const key = headers.get("sec-websocket-key");
  if (key === undefined || !headers.get("sec-websocket-protocol")?.includes(PROTOCOL)) {
    return failure(400, "BadRequest", "Upgrade request required");
  }
  const status = execError === undefined
    ? { status: "Success" }
    : { status: "Failure", message: `Internal error occurred: ${execError}`, code: 500 };
  const frames = [frameOf(1, String(body)), frameOf(3, JSON.stringify(status))];
  return {
    headers: {
      "upgrade": "websocket",
      "sec-websocket-protocol": PROTOCOL,
      "sec-websocket-accept": createHash("sha1").update(key + KEY_SUFFIX).digest("base64"),
    },
    speak: (stream) => writeAll(stream, Buffer.concat(frames)),
  };
}

function frameOf(channel: number, text: string): Uint8Array {
  const size = 1 + Buffer.byteLength(text);
  const length = size < 126 ? [size] : [126, size >> 8, size % 256];
  return Buffer.from([0x82, ...length, channel, ...Buffer.from(text)]);
}
