// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the transport's client beside that of grpc-js, against one and the same server.
 *
 * @module
 */

import * as grpc from "@grpc/grpc-js";
import { Buffer } from "node:buffer";
import { join } from "node:path";
import { type Channel, createChannel } from "../../lib/rpc/client.ts";
import { dialTcp, dialUnix } from "../../lib/rpc/stream/tcp.ts";
import { endChild } from "../support/child_process.ts";
import { median, report, sized } from "./figures.ts";

const SERVER = new URL("./rpc_bench_server.ts", import.meta.url).pathname;
const GET = "/bench.Rpc/Get";
const ROUND_MS = sized(2000, 500);
const ROUNDS = sized(3, 1);
const MESSAGES = sized(1_000_000, 200_000);

type Call = () => Promise<unknown>;

/** Measures calls per second with `inFlight` concurrent calls. */
async function rate(call: Call, inFlight: number): Promise<number> {
  let calls = 0;
  const end = performance.now() + ROUND_MS;
  await Promise.all(Array.from({ length: inFlight }, async () => {
    for (; performance.now() < end; calls++) await call();
  }));
  return calls / ROUND_MS * 1000;
}

async function compareCalls(own: Channel, library: grpc.Client): Promise<void> {
  const request = new Uint8Array(60);
  const callOwn: Call = () => own.rawCall(GET, request);
  const callLibrary: Call = () =>
    new Promise((resolve, reject) => {
      library.makeUnaryRequest(
        GET,
        Buffer.from,
        (bytes: Buffer) => bytes,
        request,
        (error, reply) => error === null ? resolve(reply) : reject(error),
      );
    });
  for (const inFlight of [1, 64]) {
    const ours: number[] = [];
    const theirs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      ours.push(await rate(callOwn, inFlight));
      theirs.push(await rate(callLibrary, inFlight));
    }
    const peer = { peer: "grpc-js", peerValue: median(theirs) };
    report(`calls, ${inFlight} in flight`, median(ours), "/s", peer);
  }
}

async function readStream(channel: Channel): Promise<void> {
  const stream = channel.rawStream("/bench.Rpc/Count");
  const request = new Uint8Array(4);
  new DataView(request.buffer).setUint32(0, MESSAGES);
  const start = performance.now();
  await stream.send(request);
  stream.end();
  let count = 0;
  for await (const _ of stream.messages) count++;
  const seconds = (performance.now() - start) / 1000;
  report("messages of 32 bytes in a stream", count / seconds, "/s");
}

/** Measures calls over a Unix socket, to show the cost of the transport and runtime without TCP. */
async function measureUnix(path: string): Promise<void> {
  const own = createChannel({ dial: (signal) => dialUnix(path, { signal }), authority: "bench" });
  const request = new Uint8Array(60);
  report("calls, 1 in flight, Unix socket", await rate(() => own.rawCall(GET, request), 1), "/s");
  own.close();
}

if (import.meta.main) {
  const folder = await Deno.makeTempDir();
  const path = join(folder, "rpc.sock");
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", SERVER, path],
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.getReader();
  try {
    const { value } = await reader.read();
    const port = Number(new TextDecoder().decode(value));
    const own = createChannel({
      dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
      authority: "bench",
    });
    const library = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
    await compareCalls(own, library);
    await readStream(own);
    await measureUnix(path);
    own.close();
    library.close();
  } finally {
    await reader.cancel();
    await endChild(child, "SIGKILL");
    await Deno.remove(folder, { recursive: true });
  }
}
