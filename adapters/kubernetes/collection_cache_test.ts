// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { once } from "node:events";
import { Secret } from "../../lib/base/redact.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import type { KubernetesCaller } from "./caller.ts";
import { CollectionCache } from "./collection_cache.ts";
import type { Collection } from "./collections.ts";
import { asText, type Tree, valueAt } from "./objects.ts";

const TARGET = { cluster: "c", endpoints: [], authority: { crt: "ca", key: new Secret("") } };
const PHASES: Collection<string> = {
  path: "/api/v1/pods",
  isCached: true,
  read: (pod) => asText(valueAt(pod, "status", "phase")),
};

/** An API server whose pages take a second each. */
class Api implements Disposable {
  readonly clock = virtualClock();
  readonly pods = new Map<string, Tree>();
  readonly events: Tree[] = [];
  readonly cache = new CollectionCache(
    { call: this.#call(), stream: this.#stream() },
    this.clock,
    () => Promise.resolve(void this.pauses++),
  );
  pauses = 0;
  lists = 0;
  watches = 0;
  /** The watches up to this number have lost their connection. */
  deadWatches = 0;
  watchStatus = 200;

  constructor(size: number) {
    for (let at = 0; at < size; at++) this.set(`pod-${at}`, "Running");
  }

  set(uid: string, phase?: string): void {
    const metadata = { uid, resourceVersion: String(this.events.length + 1) };
    const object = { metadata, status: { phase } };
    if (phase) this.pods.set(uid, object);
    else this.pods.delete(uid);
    this.events.push({ type: phase ? "MODIFIED" : "DELETED", object });
  }

  /** The number of pods, how many have failed, and the lists so far. */
  async read(target = TARGET): Promise<number[]> {
    const phases = await this.clock.until(this.cache.listReduced(target, PHASES));
    return [phases.length, phases.filter((phase) => phase === "Failed").length, this.lists];
  }

  [Symbol.dispose](): void {
    this.cache.close();
  }

  #call(): KubernetesCaller["call"] {
    let snapshot = { items: [] as Tree[], version: 0 };
    return async (_target, { target }) => {
      const query = new URLSearchParams(target.split("?")[1]);
      const start = Number(query.get("continue"));
      if (start === 0) {
        snapshot = { items: [...this.pods.values()], version: this.events.length };
        this.lists++;
      }
      await this.clock.sleep(1_000);
      const [{ items, version }, end] = [snapshot, start + Number(query.get("limit"))];
      const metadata = {
        resourceVersion: `${version}`,
        continue: end < items.length ? `${end}` : "",
      };
      return { status: 200, text: JSON.stringify({ metadata, items: items.slice(start, end) }) };
    };
  }

  #stream(): KubernetesCaller["stream"] {
    return (_target, { target }, { signal }) => {
      const body = this.#watch(new URLSearchParams(target.split("?")[1]), ++this.watches, signal);
      return Promise.resolve({ status: this.watchStatus, headers: new Map(), body });
    };
  }

  async *#watch(query: URLSearchParams, number: number, signal: AbortSignal) {
    let sent = Number(query.get("resourceVersion"));
    const ticks = this.watchStatus === 200 ? 10 * Number(query.get("timeoutSeconds")) : 0;
    for (let tick = 0; tick < ticks && !signal.aborted; tick++) {
      if (number <= this.deadWatches) return void await once(signal, "abort");
      while (sent < this.events.length) {
        yield new TextEncoder().encode(`${JSON.stringify(this.events[sent++])}\n`);
      }
      await this.clock.sleep(100, signal);
    }
  }
}

Deno.test("a large collection is listed once, and then follows each change", async () => {
  using api = new Api(1_200);
  api.clock.at(api.clock.nowMs() + 1_500, () => api.set("pod-0", "Failed"));
  await api.read();
  api.set("pod-1");
  api.set("pod-2");
  api.set("new", "Failed");
  await api.clock.pass(200);
  deepStrictEqual(await api.read(), [1_199, 2, 1]);
  await api.clock.pass(25_000);
  api.set("pod-0", "Running");
  await api.clock.pass(200);
  deepStrictEqual(await api.read(), [1_199, 1, 1]);
});

Deno.test("a small collection is listed for each read, and not watched", async () => {
  using api = new Api(99);
  await api.read();
  api.set("pod-0", "Failed");
  deepStrictEqual(await api.read(), [99, 1, 2]);
  strictEqual(api.watches, 0);
});

Deno.test("a watch whose connection dies silently is resumed within seconds", async () => {
  using api = new Api(200);
  await api.read();
  api.deadWatches = 1;
  await api.clock.pass(200);
  api.set("pod-0", "Failed");
  await api.clock.pass(15_000);
  deepStrictEqual(await api.read(), [200, 1, 1]);
});

Deno.test("a collection that cannot be watched is listed again, but only for a reader", async () => {
  const faults = [{ watchStatus: 410 }, { watchStatus: 500 }, { deadWatches: Infinity }];
  for (const fault of faults) {
    using api = new Api(200);
    Object.assign(api, fault);
    await api.read();
    api.set("pod-0", "Failed");
    await api.clock.pass(31_000);
    deepStrictEqual(await api.read(), [200, 1, 2]);
  }
});

Deno.test("the watch ends when nothing reads the collection", async () => {
  using api = new Api(200);
  await api.read();
  await api.clock.pass(15.5 * 60_000);
  const { watches } = api;
  await api.clock.pass(60_000);
  deepStrictEqual([api.watches, await api.read()], [watches, [200, 0, 2]]);
});

Deno.test("a list goes on after its reader has given up, and the next reader gets it", async () => {
  using api = new Api(2_000);
  const impatient = new AbortController();
  api.clock.at(api.clock.nowMs() + 1_500, () => impatient.abort());
  await rejects(
    api.clock.until(api.cache.listReduced(TARGET, PHASES, { signal: impatient.signal })),
    /cancelled/,
  );
  deepStrictEqual(await api.read(), [2_000, 0, 1]);
});

Deno.test("a new cluster with the name of a deleted one has its own objects", async () => {
  using api = new Api(200);
  await api.read();
  const authority = { ...TARGET.authority, crt: "another" };
  deepStrictEqual(await api.read({ ...TARGET, authority }), [200, 0, 2]);
});

Deno.test("other work runs within each further page, and before each reader", async () => {
  using api = new Api(1_200);
  await api.read();
  strictEqual(api.pauses, 3);
  await api.read();
  strictEqual(api.pauses, 4);
});
