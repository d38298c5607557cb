// SPDX-License-Identifier: AGPL-3.0-or-later

/** Several states in one etcd. @module */

import assert from "node:assert/strict";
import { type Clock, systemClock } from "../../../base/clock.ts";
import { openState } from "../../state/core.ts";
import { draft, KIND } from "../../state/conformance.ts";
import { createEtcdClient } from "./client.ts";
import { keepCompacting } from "./compaction.ts";
import { outerPrefixesOf } from "./prefix_claim.ts";
import { openEtcdStore } from "./store.ts";
import { HAS_ETCD, startEtcdCluster } from "./testing_cluster.ts";

Deno.test("outerPrefixesOf() finds every prefix whose keys would include the state", () => {
  assert.deepEqual(outerPrefixesOf("/a/b"), ["", "/a"]);
  assert.deepEqual(outerPrefixesOf("a/"), ["a"]);
  assert.deepEqual(outerPrefixesOf("a.batuta"), ["a"]);
});

async function checkPrefixes(endpoints: string[]): Promise<void> {
  const add = async (prefix: string, id: string, serverName?: string): Promise<string> => {
    const store = await openEtcdStore({
      endpoints,
      prefix,
      serverName,
      identity: id,
      onLost: () => {},
    });
    const state = await openState({ store });
    await using _ = { [Symbol.asyncDispose]: () => state.close() };
    await state.create(draft(id));
    return (await state.list(KIND)).map(({ metadata }) => metadata.id).join();
  };
  await add("/b/east", "a", "east");
  for (const prefix of ["/b", "/b/east/", "/b/east/inner", "/b/east.batuta"]) {
    await assert.rejects(add(prefix, "x"), /overlaps the state under "\/b\/east"/);
  }
  await assert.rejects(add("/b/east", "x", "west"), /belongs to server "east"/);
  for (const prefix of ["/b/east2", "/b/east.eu", "/b/eas"]) {
    assert.equal(await add(prefix, "x"), "x");
  }
  assert.equal(await add("/b/east", "b"), "a,b");
  assert.equal(await add("/b/east", "c", "east"), "a,b,c");
}

async function checkTurns(endpoints: string[]): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const client = cleanup.adopt(createEtcdClient({ endpoints }), (open) => open.close());
  const compacted: string[] = [];
  /** Returns a function that runs the server's next round. */
  const start = async (name: string) => {
    let asleep = Promise.withResolvers<() => void>();
    const clock: Clock = {
      ...systemClock,
      sleep: () => new Promise((wake) => asleep.resolve(wake)),
    };
    const compact = (revision: bigint) =>
      client.compact(revision).then(() => void compacted.push(name));
    const stop = new AbortController();
    const running = keepCompacting({
      client: { ...client, compact },
      key: Uint8Array.of(1),
      everyMs: 1,
      clock,
    }, stop.signal);
    let wake = await asleep.promise;
    cleanup.defer(() => {
      stop.abort();
      wake();
      return running;
    });
    return async () => {
      asleep = Promise.withResolvers();
      wake();
      wake = await asleep.promise;
    };
  };
  const [east, west] = [await start("east"), await start("west")];
  for (const round of [east, west, east, west]) await round();
  assert.deepEqual(compacted, ["east", "east"]);
  await west();
  assert.deepEqual(compacted, ["east", "east", "west"]);
}

Deno.test("servers share one etcd", { ignore: !HAS_ETCD }, async (t) => {
  await using cluster = await startEtcdCluster(1);
  const endpoints = cluster.members.map(({ endpoint }) => endpoint);
  await t.step(
    "a nested prefix and another server's prefix are refused",
    () => checkPrefixes(endpoints),
  );
  await t.step("one server compacts, and another when it stops", () => checkTurns(endpoints));
});
