// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { formatError } from "../../../base/errors.ts";
import { changed, draft, KIND, ref } from "../../state/conformance.ts";
import { openState } from "../../state/core.ts";
import { createEtcdClient } from "./client.ts";
import { etcdLayout, rangeEnd } from "./layout.ts";
import { type EtcdStoreOptions, openEtcdStore } from "./store.ts";
import { ANY_KEY, HAS_ETCD, startEtcdCluster, until } from "./testing_cluster.ts";

const ignore = !HAS_ETCD;

async function open(endpoints: string[], options: Partial<EtcdStoreOptions> = {}) {
  const store = await openEtcdStore({ endpoints, identity: "one", onLost: () => {}, ...options });
  const state = await openState({ store });
  return Object.assign(state, { [Symbol.asyncDispose]: () => state.close() });
}

async function isLeader(endpoint: string): Promise<boolean> {
  return /^etcd_server_is_leader 1$/m.test(await (await fetch(`${endpoint}/metrics`)).text());
}

for (const role of ["follower", "leader"]) {
  Deno.test(`the server stays active when its etcd ${role} hangs`, { ignore }, async () => {
    await using cluster = await startEtcdCluster(3);
    const leads = await Promise.all(cluster.members.map(({ endpoint }) => isLeader(endpoint)));
    const used = cluster.members[leads.indexOf(role === "leader")];
    ok(used);
    const others = cluster.members.filter((member) => member !== used);
    const lost: string[] = [];
    await using state = await open([used, ...others].map(({ endpoint }) => endpoint), {
      onLost: ({ message }) => lost.push(message),
    });
    used.freeze();
    // Longer than the lease, which must therefore be renewed through another member.
    const endMs = performance.now() + 11_000;
    let count = 0;
    await until("writes outlast the lease", async () => {
      await state.create(draft(`r${count++}`));
      return performance.now() > endMs;
    });
    deepStrictEqual(lost, []);
    strictEqual((await state.list(KIND)).length, count);
  });
}

Deno.test(
  "the active server compacts etcd, unless compaction is disabled",
  { ignore },
  async () => {
    await using cluster = await startEtcdCluster(1);
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    const client = createEtcdClient({ endpoints });
    using _client = { [Symbol.dispose]: client.close };
    const readOldRevision = () => client.range({ key: ANY_KEY, revision: 2n });
    for (const compactEveryMs of [0, 50]) {
      await using state = await open(endpoints, { compactEveryMs });
      await state.create(draft(`r${compactEveryMs}`));
      if (compactEveryMs === 0) {
        await readOldRevision();
        continue;
      }
      await until("history is compacted", () => readOldRevision().then(() => false, () => true));
      await rejects(readOldRevision(), /compacted/);
      strictEqual((await state.list(KIND)).length, 2);
    }
  },
);

Deno.test(
  "the error for a full etcd explains how to free space, on a write and at startup",
  { ignore },
  async () => {
    await using cluster = await startEtcdCluster(1, "--quota-backend-bytes=1000000");
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    const isExplained = (error: unknown): boolean => {
      match(
        formatError(error),
        /space quota.*etcdctl compact.*etcdctl defrag.*etcdctl alarm disarm/,
      );
      return true;
    };
    {
      await using state = await open(endpoints);
      await state.create(draft("big"));
      await rejects(async () => {
        for (let round = 0; round < 1_000; round++) {
          const protoSpec = crypto.getRandomValues(new Uint8Array(60_000));
          await state.update({ ...changed(await state.get(ref("big"))), protoSpec });
        }
      }, isExplained);
      // etcd applies the transaction that exceeds its quota, and then reports an error.
      const client = createEtcdClient({ endpoints });
      const { kvs } = await client.range({ key: etcdLayout("/cosi").resource(ref("big")) })
        .finally(client.close);
      strictEqual(Number(kvs[0]?.version), (await state.get(ref("big"))).metadata.version);
    }
    await rejects(open(endpoints), isExplained);
  },
);

Deno.test(
  "a state that another COSI program wrote opens after every write",
  { ignore },
  async () => {
    await using cluster = await startEtcdCluster(1);
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    const create = async (id: string, type = KIND.type): Promise<void> => {
      await using state = await open(endpoints);
      await state.create(draft(id, "", { type }));
    };
    await create("a");
    // Other programs write only the resources, without Batuta's counts.
    const { own } = etcdLayout("/cosi");
    const client = createEtcdClient({ endpoints });
    const { kvs } = await client.range({ key: own, rangeEnd: rangeEnd(own) });
    await client.txn({
      success: kvs.map(({ key }) => ({ request: { case: "requestDeleteRange", value: { key } } })),
    }).finally(client.close);
    await create("b", "Others.test");
    await create("c");
    await using state = await open(endpoints);
    deepStrictEqual((await state.list(KIND)).map(({ metadata }) => metadata.id), ["a", "c"]);
  },
);
