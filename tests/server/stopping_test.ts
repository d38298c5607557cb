// SPDX-License-Identifier: AGPL-3.0-or-later

// What a server still does once it was told to stop, or has lost its lease.

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { codeOf } from "../../lib/base/errors.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { createEtcdClient } from "../../lib/cosi/store/etcd/client.ts";
import { etcdLayout } from "../../lib/cosi/store/etcd/layout.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_MACHINE } from "../../resources/labels.ts";
import { hasProgram } from "../support/run_program.ts";
import { startSecured } from "../support/secured_server.ts";
import { freeTcpPort } from "../support/ports.ts";
import { createResource } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";

async function start(cleanup: AsyncDisposableStack, home: string, store: object) {
  Deno.writeTextFileSync(`${home}/key`, new Uint8Array(32).fill(7).toBase64(), { mode: 0o600 });
  const proxy = `127.0.0.1:${freeTcpPort()}`;
  const server = cleanup.use(
    await startSecured({
      api: { bindAddress: "127.0.0.1:0", tls: { enabled: true }, directory: `${home}/api` },
      kubernetesProxy: { bindAddress: proxy },
      state: { ...store, key: { file: `${home}/key` } },
      machineStore: { path: `${home}/machines.sqlite` },
      audit: { path: `${home}/audit.sqlite` },
    }),
  );
  const client = cleanup.use(Deno.createHttpClient({ caCerts: [server.caPem ?? ""] }));
  const callProxy = async (): Promise<string> => {
    const headers = { authorization: "Bearer unknown" };
    const reply = await fetch(`https://${proxy}/version`, { client, headers });
    return `${reply.status} ${await reply.text()}`;
  };
  return { server, callProxy };
}

Deno.test("a stopping server answers and audits every write that it stores", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const { server, callProxy } = await start(cleanup, home, { sqlite: { path: `${home}/state` } });
  const { state } = await server.as("robot", "Admin");
  const acknowledged: string[] = [];
  const isWriting = Promise.withResolvers<void>();
  const write = async (writer: number): Promise<never> => {
    for (let turn = 0;; turn++) {
      const id = `p-${writer}-${turn}`;
      await createResource(state, ConfigPatch, id, { data: "machine: {}" }, {
        [LABEL_MACHINE]: id,
      });
      if (acknowledged.push(id) === 40) isWriting.resolve();
    }
  };
  const writers = Array.from({ length: 16 }, (_, writer) => write(writer));
  const codes = Promise.all(writers.map((writer) => writer.catch(codeOf)));
  await Promise.race([isWriting.promise, ...writers]);
  await callProxy();
  await server.close();
  deepStrictEqual(new Set(await codes), new Set(["unavailable"]));

  using audit = new DatabaseSync(`${home}/audit.sqlite`);
  const audited = (type: string): unknown[] =>
    audit.prepare("SELECT resourceId FROM events WHERE type = ?").all(type)
      .map(({ resourceId }) => resourceId).sort();
  const stored = server.state.snapshot(ConfigPatch).map(({ metadata }) => metadata.id).sort();
  deepStrictEqual(audited("create"), stored);
  deepStrictEqual(acknowledged.sort(), stored);
  strictEqual(audited("refusal").length, 1, "the proxy's last request is audited");
});

Deno.test({
  name: "the Kubernetes proxy decides nothing without the lease (needs etcd)",
  ignore: !hasProgram("etcd"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const child = await startEtcd({ dataDirectory: `${home}/etcd` });
    cleanup.defer(() => child.close());
    const etcd = { endpoints: [child.endpoint], prefix: "/test", leaseTtl: "15s" };
    const { server, callProxy } = await start(cleanup, home, { kind: "etcd", etcd });
    match(await callProxy(), /^401 /);
    const client = cleanup.adopt(createEtcdClient(etcd), (client) => client.close());
    const { kvs: [leader] } = await client.range({ key: etcdLayout(etcd.prefix).leader });
    await client.revokeLease(leader?.lease ?? 0n);
    // A process exits on this, but not before its start or its stop is complete.
    await rejects(server.failed);
    match(await callProxy(), /^503 .*no longer the active server/);
  },
});
