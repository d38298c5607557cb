// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { FrameReader } from "../../../lib/rpc/http2/frame_reader.ts";
import { Flag, Frame, PREFACE } from "../../../lib/rpc/http2/frames.ts";
import type { Limits } from "../../../lib/rpc/http2/limits.ts";
import { frame, settings } from "../../../lib/rpc/http2/testing_peer.ts";
import { dialTcp, listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import { hasRoom, startSession } from "./http2_session.ts";

const hostname = "127.0.0.1";

/** Connects to a server that answers some PINGs. `heard` has the frame types until the close. */
async function connect(limits: Partial<Limits>, pongs = 0) {
  const listener = listenTcp({ hostname, port: 0 });
  const client = await dialTcp({ hostname, port: listener.port });
  const { stream } = (await listener[Symbol.asyncIterator]().next()).value;
  listener.close();
  await writeAll(stream, Uint8Array.from([...settings(), ...frame(Frame.Settings, Flag.Ack, 0)]));
  const reader = new FrameReader(stream);
  const serve = async (): Promise<number[]> => {
    const types: number[] = [];
    while (reader.unreadBytes < PREFACE.length) ok(await reader.read());
    reader.skip(PREFACE.length);
    do {
      reader.parse(16_384, Infinity, (type, _flags, _id, bytes, start, end) => {
        if (type !== Frame.Settings && type !== Frame.WindowUpdate) types.push(type);
        if (type !== Frame.Ping || pongs-- <= 0) return;
        void writeAll(stream, frame(Frame.Ping, Flag.Ack, 0, bytes.slice(start, end)));
      });
    } while (await reader.read());
    stream.close();
    return types;
  };
  return { session: startSession(client, limits, () => {}), heard: serve() };
}

Deno.test("a silent watch lasts while PINGs are answered, and ends when one is not", async () => {
  const { session, heard } = await connect({ keepaliveMs: 1, keepaliveTimeoutMs: 2_000 }, 2);
  const reason = await new Promise((resolve) =>
    session.open(
      { onHeaders: () => {}, onData: () => {}, onReset: (_code, error) => resolve(error) },
      { fields: [":method", "GET"] },
      [],
      true,
    )
  );
  match(String(reason), /does not answer/);
  deepStrictEqual(await heard, [Frame.Headers, Frame.Ping, Frame.Ping, Frame.Ping]);
  ok(!hasRoom(session));
});

Deno.test("a connection without requests sends no PING, and closes with GOAWAY", async () => {
  const { session, heard } = await connect({ keepaliveMs: 1, idleMs: 300 });
  deepStrictEqual(await heard, [Frame.Goaway]);
  ok(!hasRoom(session));
});
