// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { codeOf } from "../../../lib/base/errors.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { AffiliateStore } from "./persistence.ts";
import { AffiliateTable, type AffiliateUpdate, type ChangeListener, LIMITS } from "./table.ts";
import { Watchers } from "./watchers.ts";

function setUp(onChange: ChangeListener = () => {}) {
  const time = { nowMs: 0 };
  const table = new AffiliateTable(() => time.nowMs, onChange);
  const put = (id: string, more: Partial<AffiliateUpdate> = {}, cluster = "c") =>
    table.update(cluster, { id, endpoints: [], ttlMs: 1000, ...more });
  const pass = (ms: number): void => {
    time.nowMs += ms;
    table.expire();
  };
  return { table, put, pass };
}

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);

Deno.test("AffiliateTable merges endpoints, and expires data and each endpoint separately", () => {
  const changes: boolean[] = [];
  const { table, put, pass } = setUp((_cluster, _id, isDropped) => changes.push(isDropped));
  put("a", { data: bytes(9), endpoints: [bytes(1)] });
  put("a", { endpoints: [bytes(2), bytes(2)], ttlMs: 2000 });
  // A renewal is no change, and a shorter TTL does not shorten another node's report.
  put("a", { data: bytes(9), endpoints: [bytes(1), bytes(2)] });
  assert.deepEqual(table.list("c"), [{ id: "a", data: bytes(9), endpoints: [bytes(1), bytes(2)] }]);
  assert.deepEqual(table.list("other"), []);
  pass(1000);
  assert.deepEqual(table.list("c"), [{ id: "a", data: bytes(), endpoints: [bytes(2)] }]);
  pass(1000);
  assert.deepEqual([table.size, changes], [0, [false, false, true, true]]);
});

Deno.test("AffiliateTable refuses an update beyond a limit, and changes nothing", () => {
  const { table, put } = setUp();
  const data = bytes(1);
  const refused: [string, Partial<AffiliateUpdate>][] = [
    ["", { data }],
    ["x".repeat(LIMITS.idLength + 1), { data }],
    ["a", { data: new Uint8Array(LIMITS.dataBytes + 1) }],
    ["a", { endpoints: [new Uint8Array(LIMITS.endpointBytes + 1)] }],
    ["a", { endpoints: Array(LIMITS.endpoints + 1).fill(data) }],
    ...[0, -1, NaN, LIMITS.ttlMs + 1].map((ttlMs): typeof refused[0] => ["a", { data, ttlMs }]),
  ];
  for (const [id, more] of refused) {
    assert.throws(() => put(id, more), (error) => codeOf(error) === "invalidArgument");
  }
  assert.equal(table.size, 0);
});

Deno.test("AffiliateTable limits each cluster, and a full cluster can still renew", () => {
  for (const size of [1, LIMITS.dataBytes]) {
    const { table, put } = setUp();
    const data = new Uint8Array(size);
    assert.throws(() => {
      for (let id = 0; id <= LIMITS.affiliates; id++) put(`${id}`, { data });
    }, (error) => codeOf(error) === "resourceExhausted");
    assert.equal(table.size, size === 1 ? LIMITS.affiliates : 191);
    put("0", { data });
    put("0", { data }, "other");
    table.delete("c", "1");
    put("new", { data });
  }
});

Deno.test("AffiliateTable replaces the oldest endpoint of a full affiliate", () => {
  const { table, put, pass } = setUp();
  for (let at = 0; at <= LIMITS.endpoints; at++) {
    put("a", { endpoints: [bytes(at)] });
    pass(1);
  }
  const endpoints = table.get("c", "a")?.endpoints ?? [];
  assert.deepEqual([endpoints.length, endpoints[0]], [LIMITS.endpoints, bytes(1)]);
});

Deno.test("a watcher and the stored copy follow random changes", async () => {
  const random = seededRandom(SEED);
  const below = (count: number): number => Math.floor(random() * count);
  const state = createState({ store: openMemoryStore() }, []);
  const [watchers, store] = [new Watchers(), new AffiliateStore(state)];
  const { table, put, pass } = setUp((cluster, id, isDropped) => {
    watchers.notify(cluster, id, isDropped);
    store.markChanged(cluster, id);
  });
  const stream = watchers.watch(table, "c", () => {});
  assert.deepEqual((await stream.next()).value, { affiliates: [], deleted: false });
  // Like the Go client, this one skips entries without data.
  const seen = new Map<string, unknown>();
  for (let round = 0; round < 40; round++) {
    for (let count = below(8); count > 0; count--) {
      const [id, cluster] = [`${below(5)}`, below(4) === 0 ? "other" : "c"];
      const data = below(2) === 0 ? bytes(below(3)) : undefined;
      if (below(5) === 0) table.delete(cluster, id);
      else put(id, { data, endpoints: [bytes(below(4))], ttlMs: 1 + below(1000) }, cluster);
      pass(below(200));
    }
    // The marker's new value arrives with the last pending change.
    put("marker", { data: bytes(round), ttlMs: LIMITS.ttlMs });
    for (let hasMarker = false; !hasMarker;) {
      const { affiliates, deleted } = (await stream.next()).value;
      for (const affiliate of affiliates) {
        if (deleted) seen.delete(affiliate.id);
        else if (affiliate.data.length > 0) seen.set(affiliate.id, affiliate);
        hasMarker ||= affiliate.id === "marker";
      }
    }
    const byId = (list: { id: string }[]) => new Map(list.map((each) => [each.id, each]));
    assert.deepEqual(seen, byId(table.list("c").filter(({ data }) => data.length > 0)));
    await store.save(table);
    const restarted = setUp().table;
    store.load(restarted);
    for (const name of ["c", "other"]) {
      assert.deepEqual(byId(restarted.list(name)), byId(table.list(name)));
    }
  }
  await stream.return(undefined);
  assert.equal(watchers.size, 0);
  await state.close();
});

Deno.test("Watchers ends a watch that falls too far behind, and forgets a cancelled one", async () => {
  const watchers = new Watchers();
  const { table } = setUp();
  const cancels: (() => void)[] = [];
  const slow = watchers.watch(table, "slow", () => {});
  const cancelled = watchers.watch(table, "idle", (cancel) => cancels.push(cancel));
  await Promise.all([slow.next(), cancelled.next()]);
  for (let id = 0; id <= 2 * LIMITS.affiliates; id++) watchers.notify("slow", `${id}`, true);
  await assert.rejects(slow.next(), (error) => codeOf(error) === "aborted");
  const waiting = cancelled.next();
  cancels[0]?.();
  assert.deepEqual([(await waiting).done, watchers.size], [true, 0]);
});
