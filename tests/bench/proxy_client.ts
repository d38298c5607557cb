// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client of `proxy_bench.ts`: the same requests for every route to the API server. @module */

import { ok } from "node:assert/strict";
import { TextLineStream } from "../support/line_stream.ts";
import { cpuMs, median } from "./figures.ts";

/** The number of concurrent clients. */
export const CLIENTS = 16;
/** The number of open watches. */
export const WATCHES = 100;

const MAPS = "/api/v1/namespaces/default/configmaps";
const NODES = "/api/v1/nodes?limit=500";

/** The Accept header of `kubectl get`. */
const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

/** A route to the API server. */
export interface Route {
  readonly url: string;
  readonly tls: Parameters<typeof Deno.createHttpClient>[0];
  readonly headers: Readonly<Record<string, string>>;
  /** The processes whose CPU time is measured. The proxy includes its end of the tunnel. */
  readonly pids: Readonly<Record<"proxy" | "machine" | "api", readonly number[]>>;
}

/** The results of one round on one route: requests per second, and times in ms. */
export type Round = Record<
  "rate" | "watched" | "kept" | "fresh" | "event" | "proxyCpu" | "machineCpu" | "apiCpu",
  number
>;

type Client = Disposable & ((path: string, object?: unknown) => Promise<Response>);

/** Creates a client with its own connections. All routes use HTTP/1.1. */
function connect({ url, tls, headers }: Route): Client {
  const client = Deno.createHttpClient({ ...tls, http2: false });
  const send = async (path: string, object?: unknown): Promise<Response> => {
    const content = object === undefined
      ? {}
      : { method: "POST", body: new TextEncoder().encode(JSON.stringify(object)) };
    const reply = await fetch(url + path, {
      client,
      headers: { ...headers, accept: TABLE },
      ...content,
    });
    ok(reply.ok, `${path}: ${reply.status}`);
    return reply;
  };
  return Object.assign(send, { [Symbol.dispose]: () => client.close() });
}

/** Repeats a measurement for some time and returns its results. */
async function repeat(forMs: number, measure: () => Promise<number>): Promise<number[]> {
  const results: number[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
    results.push(await measure());
  }
  return results;
}

async function firstByteMs(send: Client): Promise<number> {
  const startMs = performance.now();
  const reply = await send(NODES);
  const tookMs = performance.now() - startMs;
  await reply.bytes();
  return tookMs;
}

async function cpuOf(pids: readonly number[]): Promise<number> {
  return (await Promise.all(pids.map((pid) => cpuMs(pid)))).reduce((sum, ms) => sum + ms, 0);
}

async function load(send: Client, { pids }: Route, forMs: number) {
  const readCpu = () => Promise.all([cpuOf(pids.proxy), cpuOf(pids.machine), cpuOf(pids.api)]);
  const before = await readCpu();
  const startMs = performance.now();
  const clients = Array.from({ length: CLIENTS }, () => repeat(forMs, () => firstByteMs(send)));
  const count = (await Promise.all(clients)).flat().length;
  const rate = count / (performance.now() - startMs) * 1_000;
  const after = await readCpu();
  return {
    rate,
    proxyCpu: (after[0] - before[0]) / count,
    machineCpu: (after[1] - before[1]) / count,
    apiCpu: (after[2] - before[2]) / count,
  };
}

/** Warms up the JIT compilers and the caches. */
export async function warmUp(route: Route, requests: number): Promise<void> {
  using send = connect(route);
  await Promise.all(Array.from({ length: CLIENTS }, async () => {
    for (let sent = 0; sent < requests; sent += CLIENTS) await firstByteMs(send);
  }));
}

/** The results under a busy engine: requests per second, and times to the first byte in ms. */
export type BusyRound = Record<"busyRate" | "busyMedian" | "busySlow", number>;

/** Measures for about twice `phaseMs`. */
export async function measureBusy(route: Route, phaseMs: number): Promise<BusyRound> {
  using send = connect(route);
  await Promise.all(Array.from({ length: CLIENTS }, () => firstByteMs(send)));
  const busyRate = (await load(send, route, phaseMs)).rate;
  const times = (await repeat(phaseMs, () => firstByteMs(send))).sort((a, b) => a - b);
  const busySlow = times[Math.floor(times.length * 0.99)] ?? NaN;
  return { busyRate, busyMedian: median(times), busySlow };
}

/** Measures one round, which takes about four times `phaseMs`. */
export async function measureRound(route: Route, phaseMs: number): Promise<Round> {
  using send = connect(route);
  await Promise.all(Array.from({ length: CLIENTS }, () => firstByteMs(send)));
  const loaded = await load(send, route, phaseMs);
  const kept = median(await repeat(phaseMs / 2, () => firstByteMs(send)));
  const fresh = median(
    await repeat(phaseMs / 2, async () => {
      using once = connect(route);
      return await firstByteMs(once);
    }),
  );
  const run = crypto.randomUUID();
  const watches = await Promise.all(Array.from({ length: WATCHES }, async () => {
    const { body } = await send(`${MAPS}?watch=1&resourceVersion=0&labelSelector=run=${run}`);
    return body?.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream()).getReader();
  }));
  const watched = (await load(send, route, phaseMs)).rate;
  const event = median(
    await repeat(phaseMs / 2, async () => {
      const startMs = performance.now();
      await (await send(MAPS, { metadata: { generateName: "bench-", labels: { run } } })).bytes();
      for (const watch of watches) ok((await watch?.read())?.value?.includes("ADDED"));
      return performance.now() - startMs;
    }),
  );
  await Promise.all(watches.map((watch) => watch?.cancel()));
  return { ...loaded, kept, fresh, watched, event };
}
