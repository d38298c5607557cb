// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { SEED } from "../../base/testing_seed.ts";
import { CodedError, formatError } from "../../base/errors.ts";
import { createLogger } from "../../base/log.ts";
import { createChannel } from "../client.ts";
import { rawService } from "../grpc/service.ts";
import { createRpcServer } from "../server.ts";
import { Flag, Frame } from "./frames.ts";
import { dialTcp, listenTcp } from "../stream/tcp.ts";
import { block, frame, message, request, settings } from "./testing_peer.ts";
import { writeAll } from "../stream/write_all.ts";

const ROUNDS = 200;

/** A seeded generator of pseudo-random integers below a bound. */
function random(seed: number): (below: number) => number {
  let state = seed >>> 0;
  return (below) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

/** A random server frame, valid or invalid. */
function garbage(next: (below: number) => number): Uint8Array {
  const id = [0, 1, 1, 1, 2, 3][next(6)] ?? 1;
  switch (next(8)) {
    case 0:
      return frame(
        Frame.Headers,
        Flag.EndHeaders | next(2),
        id,
        block(
          ":status",
          ["200", "100", "503", "x"][next(4)] ?? "",
          "content-type",
          "application/grpc",
        ),
      );
    case 1:
      return frame(
        Frame.Headers,
        Flag.EndHeaders | next(2),
        id,
        block("grpc-status", `${next(20)}`),
      );
    case 2:
      return frame(Frame.Data, next(2), id, Uint8Array.of(next(3), 0, 0, 0, next(9), 1, 2, 3, 4));
    case 3:
      return settings([next(9), next(2 ** 31)]);
    default: {
      const payload = new Uint8Array([4, 5, 6, 8, next(60)][next(5)] ?? 4);
      for (let at = 0; at < payload.length; at++) payload[at] = next(256);
      return frame(next(11), next(256), id, payload);
    }
  }
}

Deno.test("createChannel() ends its calls whatever a server sends", async () => {
  const seed = SEED;
  console.log(`seed ${seed}`);
  const next = random(seed);
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const serving = (async () => {
    for await (const { stream } of listener) {
      try {
        if (next(8) > 0) {
          // The first read brings the client's preface, the second one its call.
          await stream.read(new Uint8Array(4096));
          await writeAll(stream, settings());
          await stream.read(new Uint8Array(4096));
        }
        for (let count = next(12); count > 0; count--) await writeAll(stream, garbage(next));
        if (next(2) === 0) await stream.read(new Uint8Array(1024));
      } catch {
        // The client has closed the connection.
      }
      stream.close();
    }
  })();
  const endings = new Map<string, number>();
  for (let round = 0; round < ROUNDS; round++) {
    const channel = createChannel({
      dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: listener.port, signal }),
      authority: "garbage",
    });
    let ending = "ok";
    try {
      await channel.rawCall("/test.Echo/Echo", new Uint8Array(10), { timeoutMs: 200 });
    } catch (error) {
      assert.ok(error instanceof CodedError, `seed ${seed}, round ${round}: ${formatError(error)}`);
      ending = error.code;
    }
    endings.set(ending, (endings.get(ending) ?? 0) + 1);
    channel.close();
  }
  listener.close();
  await serving;
  console.log([...endings].map(([ending, count]) => `${ending} ${count}`).join(", "));
  assert.ok(endings.size > 1);
});

Deno.test(`createRpcServer() survives damaged calls, and answers the next (BATUTA_SEED=${SEED})`, async () => {
  const next = random(SEED);
  const path = "/test.Echo/Echo";
  const errors: string[] = [];
  const server = createRpcServer({
    services: [rawService("test.Echo", { Echo: { unary: (bytes) => bytes } })],
    log: createLogger({ level: "error", write: (line) => void errors.push(line) }),
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const serving = server.serve(listener);
  const address = { hostname: "127.0.0.1", port: listener.port };
  const preface = Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), settings()]);
  for (let round = 0; round < ROUNDS; round++) {
    const call = Buffer.concat([request(1, path), message(1, new Uint8Array(9), true)]);
    for (let hits = next(4); hits > 0; hits--) call[next(call.length)] = next(256);
    const frames = Array.from({ length: next(4) }, () => garbage(next));
    using connection = await Deno.connect(address);
    await connection.write(Buffer.concat([preface, call, ...frames]));
    await connection.closeWrite();
    // The server closes the connection when it has read everything, or resets it earlier.
    await connection.readable.pipeTo(new WritableStream()).catch(() => {});
  }
  const channel = createChannel({
    dial: (signal) => dialTcp({ ...address, signal }),
    authority: "test",
  });
  assert.deepEqual([...await channel.rawCall(path, Uint8Array.of(1, 2))], [1, 2]);
  channel.close();
  listener.close();
  await server.drain(1000);
  await serving;
  assert.deepEqual(errors, []);
});
