// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../lib/base/clock.ts";
import { silentLogger } from "../lib/base/log.ts";
import type { ByteStream, StreamListener } from "../lib/rpc/stream/stream.ts";
import { dialTcp, listenTcp } from "../lib/rpc/stream/tcp.ts";
import { type BalancerNet, type Balancers, createBalancers } from "./balancer.ts";
import type { UpstreamCheck } from "./upstreams.ts";

const DEADLINE_MS = 60_000;

/** A loopback network: a balancer listens on any free port, and upstreams are local ports. */
function loopbackNet(): BalancerNet & { readonly ports: Promise<number> } {
  const port = Promise.withResolvers<number>();
  return {
    ports: port.promise,
    listen: () => {
      const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
      port.resolve(listener.port);
      return Promise.resolve(listener);
    },
    dial: (_address, to, { signal }) =>
      dialTcp({ hostname: "127.0.0.1", port: to, ...(signal === undefined ? {} : { signal }) }),
  };
}

interface Upstream {
  readonly name: string;
  readonly listener: StreamListener;
}

/** Starts a server that sends its name to each client and then echoes one message. */
function startUpstream(name: string, port = 0): Upstream {
  const listener = listenTcp({ hostname: "127.0.0.1", port });
  void (async () => {
    for await (const { stream } of listener) void greet(stream, name).catch(() => {});
  })();
  return { name, listener };
}

async function greet(stream: ByteStream, name: string): Promise<void> {
  await stream.write(new TextEncoder().encode(name));
  const buffer = new Uint8Array(100);
  const count = await stream.read(buffer);
  if (count !== null) await stream.write(buffer.subarray(0, count));
  stream.close();
}

/** The name of the upstream behind a new connection; empty when it is closed at once. */
async function ask(port: number): Promise<string> {
  const stream = await dialTcp({ hostname: "127.0.0.1", port });
  try {
    const buffer = new Uint8Array(100);
    const count = await stream.read(buffer);
    if (count === null) return "";
    await stream.write(new TextEncoder().encode("echo"));
    strictEqual(await stream.read(new Uint8Array(100)), 4);
    return new TextDecoder().decode(buffer.subarray(0, count));
  } finally {
    stream.close();
  }
}

async function until(holds: () => boolean): Promise<void> {
  const deadline = Date.now() + DEADLINE_MS;
  while (!holds()) {
    if (Date.now() > deadline) throw new Error("Not within the deadline");
    await systemClock.sleep(5);
  }
}

/** A health check that passes if the upstream accepts a TCP connection. */
function accepting(net: BalancerNet): UpstreamCheck {
  return async (_id, upstream, { signal }) => {
    const port = Number(upstream.slice(upstream.lastIndexOf(":") + 1));
    (await net.dial("", port, { signal })).close();
    return "";
  };
}

function startBalancers(net: BalancerNet, check = accepting(net)): Balancers {
  const probes = { probeEveryMs: 20, probeDownEveryMs: 20 };
  return createBalancers({ net, clock: systemClock, log: silentLogger, check, ...probes });
}

Deno.test("createBalancers() uses healthy upstreams round-robin and skips failed ones", async () => {
  const net = loopbackNet();
  const balancers = startBalancers(net);
  const [a, b] = [startUpstream("a"), startUpstream("b")];
  const upstreams = [a, b].map(({ listener }) => `[::1]:${listener.port}`);
  balancers.put("c", { port: 10_000, upstreams });
  const port = await net.ports;
  await until(() => balancers.health("c").healthy);
  const answers = new Set<string>();
  // Both have been probed once they have both answered.
  await untilAsync(async () => {
    answers.add(await ask(port));
    return answers.size === 2;
  });
  deepStrictEqual([...answers].sort(), ["a", "b"]);

  a.listener.close();
  strictEqual(await ask(port), "b");
  strictEqual(await ask(port), "b");
  b.listener.close();
  await until(() => !balancers.health("c").healthy);
  strictEqual(await ask(port), "");
  strictEqual(balancers.health("c").stopped, false);
  match(balancers.health("c").reason, /refused/);

  // An upstream that recovers is used again.
  const again = startUpstream("again", b.listener.port);
  await until(() => balancers.health("c").healthy);
  strictEqual(await ask(port), "again");
  again.listener.close();
  balancers.close();
  deepStrictEqual(balancers.health("c"), { stopped: true, healthy: false, reason: "" });
});

Deno.test("createBalancers() is not healthy while upstreams accept but do not serve", async () => {
  const net = loopbackNet();
  const verdicts = new Map<string, string>();
  const balancers = startBalancers(
    net,
    (_id, upstream) => Promise.resolve(verdicts.get(upstream) ?? "no answer in time"),
  );
  const [a, b] = [startUpstream("a"), startUpstream("b")];
  const upstreams = [a, b].map(({ listener }) => `[::1]:${listener.port}`);
  balancers.put("c", { port: 10_000, upstreams });
  const port = await net.ports;
  await until(() => balancers.health("c").reason === "no answer in time");
  strictEqual(balancers.health("c").healthy, false);
  verdicts.set(upstreams[1] ?? "", "");
  await until(() => balancers.health("c").healthy);
  // No connection goes to the hung upstream.
  deepStrictEqual([await ask(port), await ask(port), await ask(port)], ["b", "b", "b"]);
  verdicts.clear();
  await until(() => !balancers.health("c").healthy);
  // With no healthy upstream, connections still get through, so that a user can fix the cluster.
  match(await ask(port), /^[ab]$/);
  balancers.close();
  a.listener.close();
  b.listener.close();
});

async function untilAsync(holds: () => Promise<boolean>): Promise<void> {
  const deadline = Date.now() + DEADLINE_MS;
  while (!await holds()) {
    if (Date.now() > deadline) throw new Error("Not within the deadline");
  }
}

Deno.test("createBalancers() closes the connections of a balancer that is removed", async () => {
  const net = loopbackNet();
  const balancers = startBalancers(net);
  const upstream = startUpstream("a");
  balancers.put("c", { port: 10_000, upstreams: [`127.0.0.1:${upstream.listener.port}`] });
  const port = await net.ports;
  await until(() => balancers.health("c").healthy);
  const stream = await dialTcp({ hostname: "127.0.0.1", port });
  strictEqual(await stream.read(new Uint8Array(1)), 1);
  balancers.remove("c");
  strictEqual(await stream.read(new Uint8Array(100)).catch(() => null), null);
  stream.close();
  upstream.listener.close();
});

Deno.test("createBalancers() retries listening on a port that is in use", async () => {
  const net = loopbackNet();
  let refusals = 1;
  const balancers = createBalancers({
    net: {
      ...net,
      listen: (port) => refusals-- > 0 ? Promise.reject(new Error("taken")) : net.listen(port),
    },
    // Skip the backoff of one second between attempts.
    clock: { nowMs: systemClock.nowMs, sleep: (_ms, signal) => systemClock.sleep(1, signal) },
    log: silentLogger,
    check: accepting(net),
  });
  balancers.put("c", { port: 10_000, upstreams: [] });
  await until(() => !balancers.health("c").stopped);
  balancers.close();
});

Deno.test("a balancer that is removed while its port opens does not keep the port", async () => {
  const opening = Promise.withResolvers<StreamListener>();
  const net = { ...loopbackNet(), listen: () => opening.promise };
  const balancers = createBalancers({
    net,
    clock: systemClock,
    log: silentLogger,
    check: accepting(net),
  });
  balancers.put("c", { port: 1, upstreams: [] });
  balancers.remove("c");
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const closed = Promise.withResolvers<void>();
  opening.resolve({
    port: listener.port,
    close: () => {
      listener.close();
      closed.resolve();
    },
    [Symbol.asyncIterator]: () => listener[Symbol.asyncIterator](),
  });
  await closed.promise;
  balancers.close();
});

Deno.test("many balancers share a probe rate limit, and report only changes", async () => {
  const sleeps: { ms: number; end: () => void }[] = [];
  const sleep = (ms: number) => new Promise<void>((end) => sleeps.push({ ms, end }));
  let hanging = "";
  const balancers = createBalancers({
    net: { ...loopbackNet(), listen: () => new Promise(() => {}) },
    clock: { nowMs: () => 7_300, sleep },
    log: silentLogger,
    check: (id) => Promise.resolve(id === hanging ? "it hangs" : ""),
  });
  for (let port = 0; port <= 400; port++) balancers.put(`c${port}`, { port, upstreams: ["a:1"] });
  await until(() => sleeps.length === 401);
  // All pauses end at the same whole second.
  deepStrictEqual(new Set(sleeps.map(({ ms }) => ms)), new Set([99_700]));

  const changed: string[] = [];
  balancers.onChange((id) => changed.push(id), new AbortController().signal);
  hanging = "c7";
  for (const { end } of sleeps.splice(0)) end();
  await until(() => sleeps.length === 401);
  deepStrictEqual(changed, ["c7"]);
  deepStrictEqual(sleeps.map(({ ms }) => ms).filter((ms) => ms < 99_700), [1_000]);
  balancers.close();
});

Deno.test("probes rest only while a balancer is unused and watches show it healthy", async () => {
  using cleanup = new DisposableStack();
  const upstream = cleanup.adopt(startUpstream("a"), ({ listener }) => listener.close());
  const loopback = loopbackNet();
  let dialed = 0;
  const net: typeof loopback = {
    ...loopback,
    dial: async (...args) => {
      const stream = await loopback.dial(...args);
      const close = stream.close.bind(stream);
      dialed++;
      return Object.assign(stream, { close: () => void (dialed--, close()) });
    },
  };
  const sleeps: { ms: number; end: () => void }[] = [];
  const world = { nowMs: 0, probes: 0, isSteady: true, verdict: "" };
  const balancers = createBalancers({
    net,
    clock: {
      nowMs: () => world.nowMs,
      sleep: (ms) => new Promise((end) => sleeps.push({ ms, end })),
    },
    log: silentLogger,
    check: () => Promise.resolve(world.probes++).then(() => world.verdict),
    isSteady: () => world.isSteady,
  });
  cleanup.defer(() => balancers.close());
  balancers.put("c", { port: 1, upstreams: [`a:${upstream.listener.port}`] });
  const probesIn = async (seconds: number): Promise<number> => {
    await until(() => sleeps.length > 0);
    const [before, endMs] = [world.probes, world.nowMs + 1000 * seconds];
    while (world.nowMs < endMs) {
      for (const { ms, end } of sleeps.splice(0)) {
        world.nowMs += ms;
        end();
      }
      await until(() => sleeps.length > 0);
    }
    return world.probes - before;
  };
  const dial = async () => await dialTcp({ hostname: "127.0.0.1", port: await net.ports });
  const hangUp = async (stream: ByteStream): Promise<void> => {
    await stream.closeWrite();
    while (await stream.read(new Uint8Array(100)) !== null);
    stream.close();
    await until(() => dialed === 0);
  };

  deepStrictEqual([await probesIn(55), await probesIn(60)], [11, 2]);
  // A TCP health check is no use.
  await hangUp(await dial());
  strictEqual(await probesIn(60), 2);

  world.isSteady = false;
  strictEqual(await probesIn(10), 2);
  world.isSteady = true;

  const client = await dial();
  await client.read(new Uint8Array(100));
  strictEqual(await probesIn(120), 24);
  await client.write(Uint8Array.of(1));
  await hangUp(client);
  deepStrictEqual([await probesIn(55), await probesIn(60)], [11, 2]);

  world.verdict = "it hangs";
  deepStrictEqual([await probesIn(30), await probesIn(10)], [1, 10]);
  strictEqual(balancers.health("c").healthy, false);
});

Deno.test("the shared port serves each client with its own balancer, once the port is free", async () => {
  const base = loopbackNet();
  const [a, b] = [startUpstream("a"), startUpstream("b")];
  let [owner, isTaken, attempts, port]: [string | undefined, boolean, number, number] = [
    "a",
    true,
    0,
    0,
  ];
  const listen = async (wanted: number) => {
    if (wanted === 6443 && ++attempts && isTaken) throw new Error("address in use");
    const listener = await base.listen(wanted);
    if (wanted === 6443) port = listener.port;
    return listener;
  };
  const balancers = createBalancers({
    ...{ net: { ...base, listen }, clock: systemClock, log: silentLogger, check: accepting(base) },
    shared: { port: 6443, idOf: (address) => address === "127.0.0.1" ? owner : undefined },
  });
  const entryOf = ({ listener }: Upstream) => ({ port: 1, upstreams: [`[::1]:${listener.port}`] });
  balancers.put("a", entryOf(a));
  await until(() => balancers.health("a").healthy);
  strictEqual(attempts, 0);
  balancers.put("a", { ...entryOf(a), isShared: true });
  balancers.put("b", { ...entryOf(b), isShared: true });
  await until(() => balancers.health("b").sharedPortError !== undefined);
  match(balancers.health("b").sharedPortError ?? "", /address in use/);
  isTaken = false;
  await until(() => port !== 0 && balancers.health("b").healthy);
  strictEqual(balancers.health("b").sharedPortError, undefined);
  for (const [client, answer] of [["a", "a"], ["b", "b"], ["gone", ""], [undefined, ""]]) {
    owner = client;
    strictEqual(await ask(port), answer);
  }
  balancers.close();
  a.listener.close();
  b.listener.close();
});

Deno.test("an older cluster whose own port is the shared one gets no other cluster's clients", async () => {
  const base = loopbackNet();
  const [old, young] = [startUpstream("old"), startUpstream("young")];
  let [owner, port] = ["", 0];
  const listen = async (wanted: number) => {
    if (wanted !== 6443) return await base.listen(wanted);
    if (port !== 0) throw new Error("address in use");
    const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
    port = listener.port;
    return listener;
  };
  const balancers = createBalancers({
    ...{ net: { ...base, listen }, clock: systemClock, log: silentLogger, check: accepting(base) },
    shared: { port: 6443, idOf: () => owner },
  });
  try {
    balancers.put("old", { port: 6443, upstreams: [`[::1]:${old.listener.port}`] });
    const upstreams = [`[::1]:${young.listener.port}`];
    balancers.put("young", { port: 6444, upstreams, isShared: true });
    for (const id of ["old", "young"]) {
      await until(() => balancers.health(id).healthy && !balancers.health(id).stopped);
      owner = id;
      strictEqual(await ask(port), id);
    }
  } finally {
    balancers.close();
    old.listener.close();
    young.listener.close();
  }
});

Deno.test("disconnect() closes open and new connections, and refuses none", async () => {
  const net = loopbackNet();
  const balancers = startBalancers(net);
  const { listener } = startUpstream("a");
  balancers.put("c", { port: 10_000, upstreams: [`[::1]:${listener.port}`] });
  const port = await net.ports;
  const open = await dialTcp({ hostname: "127.0.0.1", port });
  strictEqual(await open.read(new Uint8Array(100)), 1);
  balancers.disconnect();
  strictEqual(await open.read(new Uint8Array(100)), null);
  strictEqual(await ask(port), "");
  open.close();
  balancers.close();
  listener.close();
});
