// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { cpSync } from "node:fs";
import { systemClock } from "../../../base/clock.ts";
import { CodedError, formatError } from "../../../base/errors.ts";
import { seededRandom } from "../../../base/testing_random.ts";
import { seeds } from "../../../base/testing_seed.ts";
import { changed, draft, ref } from "../../state/conformance.ts";
import { openState, type StateCore } from "../../state/core.ts";
import { createCodec, type StateKeys } from "../codec.ts";
import { FORMAT } from "../format.ts";
import { rotateKey } from "../rotate_key.ts";
import { startEtcd } from "./child.ts";
import { createEtcdClient, type EtcdClient } from "./client.ts";
import { Follower } from "./follower.ts";
import { etcdLayout } from "./layout.ts";
import { Replica } from "./replica.ts";
import { openEtcdStore } from "./store.ts";

const ignore = (await new Deno.Command("sh", { args: ["-c", "command -v etcd"], stdout: "null" })
  .output()).code !== 0;

const KEYS = { current: new Uint8Array(32).fill(1) };
const NEW_KEYS = { current: new Uint8Array(32).fill(2), previous: [KEYS.current] };

async function until(what: string, holds: () => boolean): Promise<void> {
  for (const endMs = Date.now() + 60_000; !holds(); await systemClock.sleep(10)) {
    ok(Date.now() < endMs, what);
  }
}

async function startSite(cleanup: AsyncDisposableStack) {
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  let etcd = await startEtcd({ dataDirectory: `${home}/data` });
  cleanup.defer(() => etcd.close());
  const endpoints = [etcd.endpoint];
  return {
    endpoints,
    /** Runs an active server from its start to its stop. */
    async serve(
      prefix: string,
      run: (state: StateCore) => Promise<unknown>,
      keys: StateKeys = KEYS,
    ) {
      const options = {
        endpoints,
        prefix,
        keys,
        identity: "one",
        leaseTtlSeconds: 60,
        onLost() {},
      };
      const state = await openState({ store: await openEtcdStore(options) });
      await run(state).finally(() => state.close());
    },
    /** Copies a data directory while etcd is stopped. */
    async copy(from: string, to: string) {
      await etcd.close();
      await Deno.remove(`${home}/${to}`, { recursive: true }).catch(() => {});
      cpSync(`${home}/${from}`, `${home}/${to}`, { recursive: true });
      etcd = await startEtcd({ dataDirectory: `${home}/data`, port: etcd.port });
    },
  };
}

/** A follower that has read the state, and whose connection can be cut. */
async function startStandby(
  cleanup: AsyncDisposableStack,
  endpoints: string[],
  prefix: string,
  keys: StateKeys = KEYS,
) {
  const direct = cleanup.adopt(createEtcdClient({ endpoints }), (client) => client.close());
  let cut = new AbortController();
  const client: EtcdClient = {
    ...direct,
    range: (request) =>
      cut.signal.aborted
        ? Promise.reject(new CodedError("unavailable", "cut"))
        : direct.range(request),
    watch: (request, onEvents, signal) =>
      direct.watch(request, onEvents, AbortSignal.any([signal, cut.signal])),
  };
  const source = { client, layout: etcdLayout(prefix), codec: createCodec(keys) };
  const errors: string[] = [];
  let isFollowing = false;
  const follower = new Follower(source, {
    onFollowing: () => isFollowing = true,
    onFollowError: (error) => errors.push(formatError(error)),
  });
  cleanup.defer(() => follower.stop());
  follower.start();
  await until("the standby follows", () => isFollowing);
  const put = async (key: Uint8Array, value: Uint8Array): Promise<bigint> =>
    (await direct.txn({ success: [{ request: { case: "requestPut", value: { key, value } } }] }))
      .header?.revision ?? 0n;
  const reconnect = (): void => {
    if (cut.signal.aborted) cut = new AbortController();
  };
  return {
    errors,
    put,
    cut: () => cut.abort(),
    reconnect,
    compact: async () => direct.compact(await put(Uint8Array.of(1), Uint8Array.of(1))),
    /** Checks that the new leader has what a fresh load reads. */
    async takeOver(): Promise<void> {
      follower.stop();
      reconnect();
      const replica = await follower.takeAt(await put(source.layout.leader, Uint8Array.of(1)));
      deepStrictEqual(
        await contentOf(replica),
        await contentOf(await Replica.load(source)),
        prefix,
      );
    },
  };
}

async function contentOf(replica: Replica) {
  const { image: { format, revision, epochs, resources }, kinds } = replica.release();
  const wires = (await Array.fromAsync(resources)).flat().map(({ wire }) => wire.toHex()).sort();
  return { format, revision, epochs, kinds, wires };
}

/** Creates, changes and deletes a few resources in one transaction. */
function writeSome(state: StateCore, random: () => number): Promise<unknown> {
  return Promise.all(
    [..."abcdefgh"].filter(() => random() < 0.4).map((id) => {
      const stored = state.peek(ref(id));
      if (stored === undefined) return state.create(draft(id, `${random()}`));
      return random() < 0.4 ? state.destroy(ref(id)) : state.update(changed(stored));
    }),
  );
}

Deno.test("a followed state equals a fresh load after any history", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { endpoints, serve } = await startSite(cleanup);
  for (const seed of seeds(6, 60)) {
    const [random, prefix] = [seededRandom(seed), `/seed-${seed}`];
    const write = async (state: StateCore): Promise<void> => {
      do await writeSome(state, random); while (random() < 0.7);
    };
    let keys: StateKeys = KEYS;
    let isCompacted = false;
    await serve(prefix, write);
    const standby = await startStandby(cleanup, endpoints, prefix, NEW_KEYS);
    const events = [
      standby.cut,
      standby.reconnect,
      // The keys of this neighbor lie inside the watched range.
      () => serve(`${prefix}.other`, write),
      () => rotateKey({ kind: "etcd", endpoints, prefix, tls: {} }, keys = NEW_KEYS),
      () => standby.compact().then(() => isCompacted = true),
    ];
    for (let step = 0; step < 5; step++) {
      await events[Math.floor(random() * events.length)]?.();
      await serve(prefix, write, keys);
    }
    await standby.takeOver();
    if (!isCompacted) deepStrictEqual(standby.errors, [], `${prefix} was read again`);
  }
});

Deno.test("a standby discards a copy that it cannot continue", { ignore }, async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const { endpoints, serve, copy } = await startSite(cleanup);
  const create = (prefix: string, id: string) => serve(prefix, (state) => state.create(draft(id)));
  const follow = (prefix: string) =>
    create(prefix, "first").then(() => startStandby(cleanup, endpoints, prefix));

  await test.step("etcd was restored, and has reached the same revision with other data", async () => {
    await copy("data", "snapshot");
    const standby = await follow("/restored");
    standby.cut();
    await copy("snapshot", "data");
    await create("/restored", "other");
    await standby.takeOver();
    match(standby.errors.join(), /as after a restore/);
  });
  await test.step("the missed changes were compacted", async () => {
    const standby = await follow("/compacted");
    standby.cut();
    await serve("/compacted", (state) => state.destroy(ref("first")));
    await standby.compact();
    await standby.takeOver();
    strictEqual(standby.errors.length, 1);
  });
  await test.step("the state has a key that the standby lacks", async () => {
    const standby = await follow("/rotated");
    await rotateKey({ kind: "etcd", endpoints, prefix: "/rotated", tls: {} }, NEW_KEYS);
    await until("the standby warns", () => standby.errors.length > 0);
    await rejects(standby.takeOver(), /written with a different state key/);
  });
  await test.step("a newer release has upgraded the state", async () => {
    const standby = await follow("/newer");
    await standby.put(etcdLayout("/newer").format, Uint8Array.of(FORMAT + 1));
    await rejects(standby.takeOver(), /run the newer release/);
  });
});

Deno.test("a load makes etcd scan each key only a few times", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const ids = Array.from({ length: 4_000 }, (_, at) => `id-${at}`);
  await site.serve("/large", (state) => Promise.all(ids.map((id) => state.create(draft(id)))));
  const direct = cleanup.adopt(createEtcdClient(site), (client) => client.close());
  let scanned = 0;
  const range: EtcdClient["range"] = async (request) => {
    scanned += (await direct.range({ ...request, limit: 0n })).kvs.length;
    return await direct.range(request);
  };
  const [layout, codec] = [etcdLayout("/large"), createCodec(KEYS)];
  const { image } = (await Replica.load({ client: { ...direct, range }, layout, codec })).release();
  const loaded = (await Array.fromAsync(image.resources)).flat().map(({ metadata }) => metadata.id);
  deepStrictEqual(loaded.sort(), ids.sort());
  ok(scanned < 5 * ids.length, `etcd has scanned ${scanned} keys`);
});
