// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { ipv6Bytes, secureRandom } from "../addresses.ts";
import { acceptOne, assertSame, pattern, readAll } from "../testing.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { type VirtualClock, virtualClock } from "../../lib/base/testing_clock.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { seeds } from "../../lib/base/testing_seed.ts";
import { TimerQueue } from "../../lib/base/timers.ts";
import { checksum, IPV6_HEADER_SIZE, PROTOCOL_TCP, writeIpv6Header } from "./ipv6.ts";
import { TcpStack, type TcpStackOptions } from "./tcp_stack.ts";
import {
  ACK,
  optionsSize,
  parseTcp,
  RST,
  SYN,
  TCP_HEADER_SIZE,
  type TcpHeader,
  type TcpSegment,
  writeTcpHeader,
} from "./tcp_segment.ts";

const SERVER = ipv6Bytes("fd00::1");
const CLIENT = ipv6Bytes("fd00::2");

interface Wire {
  readonly clock: VirtualClock;
  readonly server: TcpStack;
  readonly client: TcpStack;
  /** Segments in the order in which they were sent. */
  readonly seen: TcpSegment[];
  /** The delay in each direction. */
  delayMs: number;
  /** Returns false to drop a packet. */
  filter: (packet: Uint8Array) => boolean;
}

async function withWire(
  run: (wire: Wire) => Promise<void>,
  ofClient: Pick<TcpStackOptions, "keepalive"> = {},
): Promise<void> {
  const clock = virtualClock();
  const timers = new TimerQueue(clock);
  const stacks = new Map<number, TcpStack>();
  const make = (address: Uint8Array): TcpStack => {
    const stack = new TcpStack({
      ...address === CLIENT ? ofClient : {},
      address,
      timers,
      nowMs: () => clock.nowMs(),
      random: secureRandom,
      defer: (todo) => clock.at(clock.nowMs(), todo),
      send: (sent) => {
        const packet = sent.slice();
        const segment = parseTcp(packet);
        if (segment !== undefined) wire.seen.push(segment);
        if (wire.filter(packet)) {
          clock.at(
            clock.nowMs() + wire.delayMs,
            () => stacks.get(packet[39] ?? 0)?.receive(packet),
          );
        }
        return true;
      },
    });
    stacks.set(address[15] ?? 0, stack);
    return stack;
  };
  const wire: Wire = {
    clock,
    server: make(SERVER),
    client: make(CLIENT),
    seen: [],
    delayMs: 1,
    filter: () => true,
  };
  try {
    await run(wire);
  } finally {
    wire.client.close();
    wire.server.close();
    assert.equal(wire.client.connectionCount + wire.server.connectionCount, 0);
    assert.equal(wire.client.memoryBytes + wire.server.memoryBytes, 0);
    timers.close();
  }
}

async function connect({ clock, server, client }: Wire) {
  const listener = server.listen(0);
  const [near, { stream: far }] = await clock.until(Promise.all([
    client.dial(SERVER, listener.port),
    acceptOne(listener),
  ]));
  listener.close();
  return { near, far };
}

/** Builds a forged packet from the client's address, bypassing the client's stack. */
function forge(header: Omit<TcpHeader, "options">): Uint8Array {
  const options = {};
  const packet = new Uint8Array(IPV6_HEADER_SIZE + TCP_HEADER_SIZE + optionsSize(options));
  writeIpv6Header(packet, PROTOCOL_TCP, CLIENT, SERVER);
  writeTcpHeader(packet, { ...header, options });
  const sum = checksum(packet);
  packet[IPV6_HEADER_SIZE + 16] = sum >> 8;
  packet[IPV6_HEADER_SIZE + 17] = sum & 0xff;
  return packet;
}

Deno.test("TcpStack closes cleanly when both sides close at the same time", () =>
  withWire(async (wire) => {
    const { near, far } = await connect(wire);
    near.close();
    far.close();
    await wire.clock.pass(1000);
    // Both connections are in TIME-WAIT, and are removed when it ends.
    assert.equal(wire.client.connectionCount, 1);
    assert.equal(wire.server.connectionCount, 1);
    assert.ok(wire.seen.every(({ flags }) => !(flags & RST)));
    await wire.clock.pass(31_000);
    assert.equal(wire.client.connectionCount + wire.server.connectionCount, 0);
  }));

Deno.test("TcpStack probes a closed window for as long as the peer answers", () =>
  withWire(async (wire) => {
    const { clock } = wire;
    const { near, far } = await connect(wire);
    const data = pattern(400_000);
    const sending = writeAll(near, data).then(() => near.closeWrite());
    await clock.pass(600_000);
    const received = readAll(far);
    assertSame(await clock.until(received, 120_000), data);
    await sending;
    near.close();
    far.close();
  }));

/** Sends ten messages of one segment. Returns the retransmissions of each. */
async function countRetransmissions(
  wire: Wire,
  { near, far }: { readonly near: ByteStream; readonly far: ByteStream },
): Promise<number[]> {
  const [message, counts] = [pattern(500), [] as number[]];
  while (counts.length < 10) {
    wire.seen.length = 0;
    await wire.clock.until(writeAll(near, message));
    await wire.clock.pass(20_000);
    assert.equal(await wire.clock.until(far.read(new Uint8Array(1_000))), message.length);
    const starts = wire.seen.filter(({ payload }) => payload.length > 0).map(({ seq }) => seq);
    counts.push(starts.length - new Set(starts).size);
  }
  return counts;
}

Deno.test("TcpStack retransmits nothing on a line with a round trip above a second", () =>
  withWire(async (wire) => {
    wire.delayMs = 600;
    const { near, far } = await connect(wire);
    for (const ends of [{ near, far }, { near: far, far: near }]) {
      assert.deepEqual(await countRetransmissions(wire, ends), Array(10).fill(0));
    }
  }));

Deno.test("TcpStack learns the round-trip time of a line that has become slow", () =>
  withWire(async (wire) => {
    const ends = await connect(wire);
    await countRetransmissions(wire, ends);
    wire.delayMs = 600;
    assert.deepEqual((await countRetransmissions(wire, ends)).slice(6), Array(4).fill(0));
  }));

Deno.test("TcpStack times out a silent peer, with and without data to send", () =>
  withWire(async (wire) => {
    const { clock } = wire;
    const first = await connect(wire);
    const second = await connect(wire);
    wire.filter = () => false;
    const idle = assert.rejects(first.near.read(new Uint8Array(1)), /does not answer/);
    await second.near.write(new Uint8Array(1));
    const busy = assert.rejects(second.near.read(new Uint8Array(1)), /does not answer/);
    await clock.until(Promise.all([idle, busy]), 700_000);
    for (const { near, far } of [first, second]) {
      near.close();
      far.close();
    }
  }));

Deno.test("TcpStack answers every keepalive, however many connections send one in the same second", () =>
  withWire(async (wire) => {
    const count = 250;
    for (let i = 0; i < count; i++) await connect(wire);
    wire.seen.length = 0;
    await wire.clock.pass(10_000);
    assert.equal(wire.server.connectionCount, count);
    assert.ok(wire.seen.length > 10 * 2 * count);
    // A silent peer times out after the configured number of probes.
    wire.filter = () => false;
    await wire.clock.pass(1000);
    assert.equal(wire.client.connectionCount, 0);
  }, { keepalive: { idleMs: 250, intervalMs: 250, probes: 1 } }));

Deno.test("TcpStack resets every segment that matches no connection, as after a restart", () =>
  withWire((wire) => {
    for (let sourcePort = 1; sourcePort <= 2000; sourcePort++) {
      const header = { sourcePort, destinationPort: 80, seq: 1, ack: 1, flags: ACK, window: 1 };
      wire.server.receive(forge(header));
    }
    assert.equal(wire.seen.filter(({ flags }) => flags === RST).length, 2000);
    return Promise.resolve();
  }));

Deno.test("TcpStack rate-limits the challenge ACKs of a connection", () =>
  withWire(async (wire) => {
    await connect(wire);
    const syn = wire.seen.splice(0)[0] as TcpSegment;
    for (let i = 0; i < 100; i++) wire.server.receive(forge({ ...syn, flags: ACK }));
    assert.equal(wire.seen.length, 10);
  }));

Deno.test("TcpStack refuses a closed port, and resets on data for a closed connection", () =>
  withWire(async (wire) => {
    const { clock, client } = wire;
    await assert.rejects(clock.until(client.dial(SERVER, 9)), /connection refused/);
    const { near, far } = await connect(wire);
    far.close();
    await clock.pass(10);
    assert.equal(await near.read(new Uint8Array(1)), null);
    await near.write(new Uint8Array(1));
    await clock.pass(10);
    await assert.rejects(near.write(new Uint8Array(1)), /reset by the peer/);
    near.close();
  }));

Deno.test("TcpStack challenges a reset with an inexact sequence number, and obeys an exact one", () =>
  withWire(async (wire) => {
    const { clock, server, seen } = wire;
    const { near, far } = await connect(wire);
    const last = seen.findLast(({ flags }) => !(flags & SYN)) ?? assert.fail();
    const header = {
      sourcePort: last.sourcePort,
      destinationPort: last.destinationPort,
      ack: last.ack,
      flags: RST,
      window: 0,
    };
    seen.length = 0;
    server.receive(forge({ ...header, seq: (last.seq + 100) >>> 0 }));
    await clock.pass(5);
    assert.equal(seen.length, 1);
    assert.equal(seen[0]?.flags, ACK);
    const reading = assert.rejects(far.read(new Uint8Array(1)), /reset by the peer/);
    server.receive(forge({ ...header, seq: last.seq }));
    await reading;
    near.close();
    far.close();
  }));

Deno.test("TcpStack limits the connections per peer, and expires half-open ones", () =>
  withWire(async (wire) => {
    const { clock, server } = wire;
    const listener = server.listen(80);
    wire.filter = () => false;
    for (let i = 0; i < 1000; i++) {
      const port = { sourcePort: 1000 + i, destinationPort: 80 };
      server.receive(forge({ ...port, seq: i, ack: 0, flags: SYN, window: 1000 }));
    }
    assert.equal(server.connectionCount, 256);
    await clock.pass(120_000);
    assert.equal(server.connectionCount, 0);
    listener.close();
  }));

Deno.test("dial() times out without an answer, and stops when its signal aborts", () =>
  withWire(async (wire) => {
    const { clock, client } = wire;
    wire.filter = () => false;
    await assert.rejects(
      clock.until(client.dial(SERVER, 80), 120_000),
      (error) => codeOf(error) === "unavailable",
    );
    const stop = new AbortController();
    const dialing = client.dial(SERVER, 80, { signal: stop.signal });
    stop.abort();
    await assert.rejects(dialing, (error) => codeOf(error) === "cancelled");
    await assert.rejects(
      client.dial(SERVER, 80, { signal: stop.signal }),
      (error) => codeOf(error) === "cancelled",
    );
  }));

Deno.test("dropPeer() ends the connections with one peer", () =>
  withWire(async (wire) => {
    const { near, far } = await connect(wire);
    const reading = assert.rejects(far.read(new Uint8Array(1)), /does not answer/);
    wire.server.dropPeer(String.fromCharCode(0xfd00, 0, 0, 0, 0, 0, 0, 2));
    await reading;
    await wire.clock.pass(10);
    await assert.rejects(near.read(new Uint8Array(1)), /reset by the peer/);
    near.close();
    far.close();
  }));

Deno.test("listen() rejects a port that is in use or out of range", () =>
  withWire(async ({ server }) => {
    const listener = server.listen(80);
    assert.throws(() => server.listen(80), (error) => codeOf(error) === "alreadyExists");
    assert.throws(() => server.listen(65_536), (error) => codeOf(error) === "invalidArgument");
    listener.close();
    server.listen(80).close();
    await Promise.resolve();
  }));

// The fixed seeds deadlock a stack that ignores the ACK and the window of a retransmitted segment.
for (const seed of new Set([17, 24, ...seeds(6, 20)])) {
  Deno.test(`TcpStack survives zero windows in both directions under loss (seed ${seed})`, () =>
    withWire(async (wire) => {
      const { clock } = wire;
      const random = seededRandom(seed);
      const { near, far } = await connect(wire);
      wire.filter = () => random() > 0.05;
      const data = pattern(300_000);
      const transfer = async (from: ByteStream, to: ByteStream): Promise<void> => {
        const writing = writeAll(from, data);
        const received = new Uint8Array(data.length);
        for (let at = 0; at < data.length;) {
          await new Promise<void>((resolve) => clock.at(clock.nowMs() + random() * 1000, resolve));
          at += await to.read(received.subarray(at, at + 1 + random() * 30_000)) ?? assert.fail();
        }
        await writing;
        assertSame(received, data);
      };
      await clock.until(Promise.all([transfer(near, far), transfer(far, near)]), 3_600_000);
    }));
}
