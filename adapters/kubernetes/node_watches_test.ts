// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { EventEmitter, on } from "node:events";
import { Secret } from "../../lib/base/redact.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { ClusterWatches } from "./cluster_watches.ts";
import { NodeWatches, type NodeWatchOptions } from "./node_watches.ts";

const TARGET = { cluster: "c", endpoints: ["a:1"], authority: { crt: "", key: new Secret("") } };
const [NODES, PODS] = ["/api/v1/nodes", "/api/v1/pods"];

async function startCluster() {
  const [clock, events] = [virtualClock(), new EventEmitter()];
  let reads = 0;
  const api: NodeWatchOptions["api"] = {
    readNodeEvidence: () =>
      Promise.resolve({ ready: "True", reason: "", renewTime: String(++reads), pods: {} }),
    async *watch(_target, path, { signal }) {
      const updates = on(events, path.split("?")[0] ?? "", { signal });
      yield { kind: "all", objects: [] };
      for await (const [name] of updates) {
        if (name === undefined) throw new Error("connection reset");
        yield { kind: "changed", object: { metadata: { name } } };
      }
    },
  };
  const watches = new ClusterWatches({ api, clock, findTarget: () => Promise.resolve(TARGET) });
  const nodes = new NodeWatches({ api, clock, markNode: (...mark) => watches.markNode(...mark) });
  watches.follow("c", { isServing: true, withServices: false });
  await clock.pass(1);
  return {
    clock,
    watches,
    podWatches: () => events.listenerCount(PODS),
    /** Changes an object, or without a name breaks the watch. */
    send: (path: string, name?: string) => (events.emit(path, name), clock.pass(1)),
    /** The number of the read that answers. */
    read: async (maxAgeMs = 15_000, onChange?: () => void) =>
      Number(
        (await nodes.readNodeEvidence(TARGET, { node: "n", pods: [] }, { maxAgeMs, onChange }))
          .renewTime,
      ),
    [Symbol.dispose]: () => (nodes.close(), watches.close()),
  };
}

Deno.test("a node is read again after a change of it or its pods, and for fresh evidence", async () => {
  using cluster = await startCluster();
  const { read, send, clock } = cluster;
  await read();
  await send(NODES, "other");
  strictEqual(await read(), 1);
  await send(NODES, "n");
  strictEqual(await read(), 2);
  await send(PODS, "pod");
  strictEqual(await read(), 3);
  strictEqual(await read(0), 4);
  strictEqual(await read(), 4);
  await clock.pass(15_000);
  strictEqual(await read(), 5);
});

Deno.test("no answer is repeated while a watch is broken or stopped", async () => {
  for (const path of [NODES, PODS, undefined]) {
    using cluster = await startCluster();
    await cluster.read();
    if (path === undefined) cluster.watches.forget("c");
    else await cluster.send(path);
    await cluster.read();
    strictEqual(await cluster.read(), 3, path ?? "stopped");
  }
});

Deno.test("the pods of a node are watched only while a gate waits for it", async () => {
  using cluster = await startCluster();
  await cluster.read(0);
  strictEqual(cluster.podWatches(), 0);
  await cluster.read();
  strictEqual(cluster.podWatches(), 1);
  await cluster.clock.pass(30_000);
  strictEqual(cluster.podWatches(), 0);
});

Deno.test("a reader is told once when its node or one of its pods changes", async () => {
  for (
    const [path, name, expected] of [[NODES, "n", 1], [PODS, "a", 1], [NODES, "b", 0]] as const
  ) {
    using cluster = await startCluster();
    let changes = 0;
    await cluster.read(15_000, () => changes++);
    await cluster.send(path, name);
    await cluster.send(path, name);
    strictEqual(changes, expected, name);
  }
});
