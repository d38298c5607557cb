// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { nextTick } from "../../../lib/base/tick.ts";
import { parseRequestHead } from "../../../lib/rpc/http1/head.ts";
import { exchange } from "./exchange.ts";
import { Peer } from "./peer.ts";

const REQUEST = "GET /exec HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket";
const SWITCHED = "HTTP/1.1 101 Go\r\n\r\n";

type Read = () => Promise<string | null>;

/** Gives the text once all pending promises have settled. */
async function after(text: string): Promise<string> {
  await nextTick();
  return text;
}

/** A peer whose reads give these results in turn, and then never end. */
function peerOf(reads: Read[], onWrite: (text: string) => void): Peer {
  return new Peer({
    async read(buffer) {
      const text = await (reads.shift()?.() ?? new Promise<never>(() => {}));
      if (text === null) return null;
      buffer.set(Buffer.from(text));
      return text.length;
    },
    write: async (data) => {
      await Promise.resolve();
      onWrite(Buffer.from(data).toString());
      return data.length;
    },
    closeWrite: () => Promise.resolve(),
    close: () => {},
  });
}

function forward(client: Peer, server: Peer): Promise<boolean> {
  const head = Buffer.from(`${REQUEST}\r\n\r\n`);
  return exchange(client, server, parseRequestHead(REQUEST), head, { name: "The API server" });
}

Deno.test("an upgraded connection delivers its last output although the server takes no more input", async () => {
  const refused = Promise.withResolvers<void>();
  const server = peerOf([
    () => Promise.resolve(SWITCHED),
    () => refused.promise.then(() => after("last output")),
    () => Promise.resolve(null),
  ], (text) => {
    if (text !== "ping") return;
    refused.resolve();
    throw new Error("Broken pipe");
  });
  let received = "";
  await forward(peerOf([() => after("ping")], (text) => received += text), server);
  strictEqual(received, `${SWITCHED}last output`);
});

Deno.test("an upgraded connection to a silent server ends when the client's connection breaks", async () => {
  const reset: Read = () => Promise.reject(new Error("Connection reset"));
  const client = peerOf([() => after("ping"), reset, reset], () => {});
  strictEqual(await forward(client, peerOf([() => Promise.resolve(SWITCHED)], () => {})), false);
});
