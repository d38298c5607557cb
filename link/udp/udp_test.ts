// SPDX-License-Identifier: AGPL-3.0-or-later

/** Both sockets, the runtime's and the C library's, behave the same. @module */

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { assertSame, pattern } from "../testing.ts";
import { bindUdp, type UdpBind, type UdpEndpoint } from "./udp.ts";
import { ReadBatching } from "./udp_read_batching.ts";
import { bindServerUdp, bindUdpByLibrary } from "./udp_library.ts";

const isLinux = Deno.build.os === "linux";
const note = isLinux ? "" : " (skipped: needs Linux)";

const KINDS: readonly (readonly [string, typeof bindUdp, boolean])[] = [
  ["bindUdp()", bindUdp, false],
  [`bindUdpByLibrary()${note}`, bindUdpByLibrary, !isLinux],
];

/** Far more than loopback takes on a busy machine. */
const DEADLINE_MS = 60_000;

interface Received {
  readonly data: Uint8Array;
  readonly source: UdpEndpoint;
}

/** A running socket that records the received datagrams. */
class Runner implements AsyncDisposable {
  readonly received: Received[] = [];
  readonly running: Promise<void>;
  #wake = (): void => {};

  constructor(
    readonly bind: UdpBind,
    answer?: (data: Uint8Array) => Uint8Array,
    quietMs?: () => number,
  ) {
    this.running = bind.run((datagram, source) => {
      const { hostname, port } = source;
      this.received.push({ data: datagram.slice(), source: { hostname, port } });
      if (answer !== undefined) bind.send(answer(datagram.slice()), source);
      this.#wake();
    }, quietMs);
  }

  /** Waits until `count` datagrams have been received. */
  async until(count: number): Promise<void> {
    const late = AbortSignal.timeout(DEADLINE_MS);
    late.addEventListener("abort", () => this.#wake(), { once: true });
    while (this.received.length < count) {
      await new Promise<void>((resolve) => this.#wake = resolve);
      assert.ok(!late.aborted, `${this.received.length} of ${count} datagrams in time`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.bind.close();
    await this.running;
  }
}

for (const [name, bind, ignore] of KINDS) {
  for (const [hostname, peer] of [["127.0.0.1", "127.0.0.1"], ["::", "127.0.0.1"], ["::", "::1"]]) {
    if (hostname === undefined || peer === undefined) continue;
    Deno.test({
      name: `${name} on ${hostname} reports ${peer} as the source address, and replies to it`,
      ignore,
      fn: async () => {
        await using server = new Runner(bind(hostname, 0), (data) => data.reverse());
        // The client is a plain runtime socket, independent of the code under test.
        const client = Deno.listenDatagram({ transport: "udp", hostname: peer, port: 0 });
        const { port } = client.addr as Deno.NetAddr;
        const address = { transport: "udp", hostname: peer, port: server.bind.port } as const;
        await client.send(new Uint8Array([1, 2, 3]), address);
        const [reply, source] = await client.receive();
        client.close();
        assert.deepEqual([...reply], [3, 2, 1]);
        assert.equal((source as Deno.NetAddr).port, server.bind.port);
        assert.deepEqual(server.received, [
          { data: new Uint8Array([1, 2, 3]), source: { hostname: peer, port } },
        ]);
      },
    });
  }

  Deno.test({
    name: `${name} delivers a burst of datagrams of all sizes in order`,
    ignore,
    fn: async () => {
      await using server = new Runner(bind("127.0.0.1", 0));
      await using other = new Runner(bind("127.0.0.1", 0));
      await using client = new Runner(bind("127.0.0.1", 0));
      const target = { hostname: "127.0.0.1", port: server.bind.port };
      const elsewhere = { hostname: "127.0.0.1", port: other.bind.port };
      // Runs of one size with a shorter end, one alone, an empty one, and another peer in between.
      const sizes = [...Array(70).fill(1312), 17, 600, 600, 600, 0, 1, 1, 2, ...Array(10).fill(32)];
      for (const [i, size] of sizes.entries()) {
        if (i % 25 === 10) client.bind.send(pattern(i), elsewhere);
        client.bind.send(pattern(size + i).subarray(i), target);
      }
      await server.until(sizes.length);
      await other.until(4);
      for (const [i, size] of sizes.entries()) {
        assertSame(server.received[i]?.data ?? new Uint8Array(), pattern(size + i).subarray(i));
      }
      assert.deepEqual(other.received.map(({ data }) => data.length), [10, 35, 60, 85]);
    },
  });

  Deno.test({
    name: `${name} keeps working after a send to a closed or invalid port`,
    ignore,
    fn: async () => {
      await using client = new Runner(bind("127.0.0.1", 0));
      const gone = bind("127.0.0.1", 0);
      const closed = { hostname: "127.0.0.1", port: gone.port };
      gone.close();
      await using server = new Runner(bind("127.0.0.1", 0));
      const target = { hostname: "127.0.0.1", port: server.bind.port };
      // The kernel refuses to send to port 0.
      client.bind.send(new Uint8Array(20), { hostname: "127.0.0.1", port: 0 });
      for (let i = 0; i < 10; i++) {
        client.bind.send(new Uint8Array([i]), closed);
        client.bind.send(new Uint8Array([i]), target);
        await server.until(i + 1);
      }
      assert.deepEqual(server.received.map(({ data }) => data[0]), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    },
  });

  Deno.test({
    name: `${name} reports a port in use and a non-local address`,
    ignore,
    fn: () => {
      const first = bind("127.0.0.1", 0);
      const isUnavailable = (error: unknown): boolean => codeOf(error) === "unavailable";
      assert.throws(() => bind("127.0.0.1", first.port), isUnavailable);
      assert.throws(() => bind("203.0.113.1", 0), isUnavailable);
      first.close();
    },
  });

  Deno.test({
    name: `${name} frees its port when it is closed, whether or not it was running`,
    ignore,
    fn: async () => {
      const idle = bind("127.0.0.1", 0);
      const { port } = idle;
      idle.close();
      idle.close();
      await idle.run(() => {});
      const again = bind("127.0.0.1", port);
      const running = again.run(() => {});
      again.close();
      again.send(new Uint8Array(10), { hostname: "127.0.0.1", port });
      await running;
      bind("127.0.0.1", port).close();
    },
  });
}

Deno.test({
  name: `bindUdpByLibrary() buffers a burst that exceeds the default buffer size${note}`,
  ignore: !isLinux,
  fn: async () => {
    const bind = bindServerUdp("127.0.0.1", 0);
    const { receiveBufferBytes = 0 } = bind;
    // The kernel charges less than twice the size of each of our datagrams.
    const count = Math.min(Math.floor(receiveBufferBytes / 2 / 1312), 2000);
    await using client = new Runner(bindUdp("127.0.0.1", 0));
    const target = { hostname: "127.0.0.1", port: bind.port };
    for (let i = 0; i < count; i++) client.bind.send(new Uint8Array(1312), target);
    // When a second socket receives the last datagram, all earlier ones are in the first socket's
    // buffer.
    await using last = new Runner(bindUdp("127.0.0.1", 0));
    client.bind.send(new Uint8Array(1), { hostname: "127.0.0.1", port: last.bind.port });
    await last.until(1);
    await using server = new Runner(bind);
    await server.until(count);
    assert.equal(server.received.length, count);
  },
});

Deno.test({
  name: `bindUdpByLibrary() delays reads until traffic is urgent or the socket is closed${note}`,
  ignore: !isLinux,
  fn: async () => {
    let nowMs = 0;
    let isQuiet = true;
    const gathering = new ReadBatching(() => nowMs);
    // No delay ends by itself.
    const wait = gathering.wait.bind(gathering);
    gathering.wait = () => wait(2 ** 30);
    await using server = new Runner(
      bindUdpByLibrary("127.0.0.1", 0, gathering),
      undefined,
      () => isQuiet ? Infinity : 0,
    );
    await using client = new Runner(bindUdp("127.0.0.1", 0));
    const target = { hostname: "127.0.0.1", port: server.bind.port };
    const send = (count: number): void => {
      for (let i = 0; i < count; i++) client.bind.send(new Uint8Array(1), target);
    };
    const answer = (): void =>
      server.bind.send(new Uint8Array(1), { hostname: "127.0.0.1", port: client.bind.port });
    // The rate is not known yet, so each datagram is read immediately.
    for (let count = 1; count <= 450; count++) {
      send(1);
      await server.until(count);
    }
    nowMs += 1000;
    send(1);
    await server.until(451);
    while (!gathering.isWaiting) await nextTick();
    send(3);
    answer();
    await client.until(1);
    assert.equal(server.received.length, 451, "non-urgent datagrams were not delayed");
    isQuiet = false;
    answer();
    await server.until(454);
    isQuiet = true;
    send(1);
    await server.until(455);
    while (!gathering.isWaiting) await nextTick();
  },
});

Deno.test({
  name: `bindUdpByLibrary() keeps working after the FFI permission is revoked${note}`,
  ignore: !isLinux,
  fn: async () => {
    const source = `
      import { bindUdpByLibrary } from "${new URL("udp_library.ts", import.meta.url)}";
      const bind = bindUdpByLibrary("::", 0);
      Deno.permissions.revokeSync({ name: "ffi" });
      const got = [];
      const running = bind.run((datagram, source) => {
        got.push([...datagram, source.hostname]);
        if (got.length === 2) bind.close();
      });
      bind.send(new Uint8Array([1]), { hostname: "127.0.0.1", port: 0 });
      for (const n of [2, 3]) bind.send(new Uint8Array([n]), { hostname: "127.0.0.1", port: bind.port });
      await running;
      try {
        bindUdpByLibrary("::", 0);
      } catch (error) {
        got.push(error.message);
      }
      console.log(JSON.stringify(got));`;
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", `--config=${new URL("../../deno.json", import.meta.url).pathname}`, source],
      stderr: "inherit",
    }).output();
    assert.deepEqual(JSON.parse(new TextDecoder().decode(stdout)), [
      [2, "127.0.0.1"],
      [3, "127.0.0.1"],
      "Cannot call the C library: the program runs without --allow-ffi",
    ]);
  },
});
