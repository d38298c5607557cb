// SPDX-License-Identifier: AGPL-3.0-or-later

// The fake machines allow everything, as in maintenance mode, so every refusal comes from the
// proxy.

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { silentLogger as log } from "../../../lib/base/log.ts";
import { openState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { createResource } from "../../../lib/cosi/typed.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { ClusterService } from "../../../proto/gen/talos/cluster_pb.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { type ChannelOptions, createChannel, createClient } from "../../../lib/rpc/client.ts";
import { type Handlers, implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { createRpcServer, type RpcServer } from "../../../lib/rpc/server.ts";
import { dialTcp, listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { type AuthMode, createAuthorizer } from "../../api/authorizer.ts";
import { createAuthorizingServer } from "../../api/authorizing_server.ts";
import { ALLOWED_METHODS, REFUSED } from "./methods.ts";
import { MAX_OPEN_CALLS, TalosProxy } from "./proxy.ts";

const TOKEN = "a-secret-join-token";

async function addMachine(
  state: StateCore,
  id: string,
  hostname: string,
  cluster: string,
): Promise<void> {
  const network = { hostname, domainname: "example.org", addresses: [`2001:db8::${id}/64`] };
  await createResource(state, Machine, id, { spec: {} });
  await createResource(state, MachineStatus, id, { spec: { network } });
  await createResource(state, ClusterMachine, id, {
    spec: {},
    labels: { [LABEL_CLUSTER]: cluster },
  });
}

async function startProxy(
  handlers: Partial<Handlers<typeof MachineService>>,
  mode: AuthMode = "loopback",
  services: readonly Service[] = [],
) {
  const cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(
    await openState({ store: openMemoryStore() }),
    (state) => state.close(),
  );
  await createResource(state, JoinToken, TOKEN, { spec: {} });
  await createResource(state, Cluster, "one", { spec: {} });
  await addMachine(state, "a", "cp", "one");
  await addMachine(state, "b", "gone", "one");
  await addMachine(state, "c", "cp", "two");
  const serve = (server: RpcServer) => {
    const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
    const serving = server.serve(listener);
    cleanup.defer(() => server.drain(1_000).then(() => serving));
    const dial = () => dialTcp({ hostname: "127.0.0.1", port: listener.port });
    return (sign?: ChannelOptions["sign"]) =>
      cleanup.adopt(
        createChannel({ dial, authority: "127.0.0.1", sign }),
        (channel) => channel.close(),
      );
  };
  const machine = serve(
    createRpcServer({ log, services: [implementService(MachineService, handlers), ...services] }),
  )();
  const authorizer = createAuthorizer(CATALOGUE, { mode });
  await authorizer.run(state, AbortSignal.abort());
  const called: string[] = [];
  const audited: string[] = [];
  authorizer.recordTo(({ type, cluster }) => audited.push(`${type} ${cluster}`));
  const proxy = new TalosProxy({
    state,
    authorizer,
    connections: {
      use: ({ machineId }, work) => {
        called.push(machineId);
        return machineId === "b"
          ? Promise.reject(new CodedError("unavailable", "it is off"))
          : work(machine);
      },
    },
  });
  const connect = serve(createAuthorizingServer(authorizer, {
    log,
    services: [implementService(State, { destroy: () => ({}) })],
    divert: { key: "runtime", value: "Talos", services: proxy.services() },
  }));
  const client = createClient(MachineService, connect());
  return {
    state,
    called,
    audited,
    connect,
    client,
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  };
}

Deno.test("TalosProxy explicitly allows or refuses every Talos API method", () => {
  const decided = [...ALLOWED_METHODS.map(({ path }) => path), ...REFUSED.keys()];
  strictEqual(new Set(decided).size, decided.length);
  for (const { parent, name, methodKind } of [...MachineService.methods, ...State.methods]) {
    const path = `/${parent.typeName}/${name}`;
    ok(decided.includes(path), path);
    const naming = ALLOWED_METHODS.find((method) => method.path === path)?.naming;
    if (naming === "inList") strictEqual(methodKind, "unary", path);
    if (naming === "inMessage") strictEqual(methodKind, "server_streaming", path);
  }
});

Deno.test("TalosProxy forwards no method for a caller without the required role", async () => {
  await using proxy = await startProxy({}, "accounts");
  const held: readonly [Role, string[]][] = [
    ["None", []],
    ["Reader", ["Reader"]],
    ["Auditor", ["Reader"]],
    ["Operator", ["Reader", "Operator"]],
    ["Admin", ["Reader", "Operator", "Admin"]],
  ];
  const metadata = { runtime: "Talos", context: "one", node: "gone" };
  for (const [role, covers] of held) {
    const channel = proxy.connect((await enrol(proxy.state, `${role}@example.org`, role)).sign);
    for (
      const method of [...ALLOWED_METHODS, ...REFUSED.keys().map((path) => ({ path, role: "" }))]
    ) {
      const code = await channel.rawCall(method.path, new Uint8Array(), { metadata }).catch(codeOf);
      strictEqual(
        code,
        covers.includes(method.role) ? "unavailable" : "permissionDenied",
        `${role} ${method.path}`,
      );
    }
  }
  await rejects(proxy.client.version({}, { metadata }), { code: "unauthenticated" });
});

Deno.test("TalosProxy serves no unauthenticated client on a port without accounts", async () => {
  await using proxy = await startProxy({}, "exposed");
  const options = { metadata: { runtime: "Talos", node: "a" } };
  await rejects(proxy.client.version({}, options), /auth.enabled/);
  const state = createClient(State, proxy.connect());
  await rejects(state.get({}, options), /auth.enabled/);
  await rejects(state.destroy({}, options), /ConfigPatch/);
  await state.destroy({}, { metadata: { runtime: "Omni" } });
  deepStrictEqual(proxy.called, []);
});

Deno.test("TalosProxy calls a machine once by any of its names, and never guesses", async () => {
  await using proxy = await startProxy({ reboot: () => ({ messages: [{}] }) });
  const reboot = (metadata: Record<string, string | string[]>) =>
    proxy.client.reboot({}, { metadata });
  await reboot({ context: "one", nodes: ["CP, a,,", "cp.example.org.", "[2001:0DB8:0::a]"] });
  await rejects(reboot({ node: "cp" }), /the name matches a \(one\), c \(two\)/);
  await rejects(
    reboot({ context: "one", nodes: "a,c,x" }),
    /"c", "x" in cluster "one": machines that you can access: cp, gone/,
  );
  await rejects(reboot({ context: "three", node: "a" }), /Cannot find cluster "three"/);
  await rejects(reboot({ node: "a", nodes: "c" }), { code: "invalidArgument" });
  await rejects(reboot({}), /name one/);
  await rejects(reboot({ context: "one", nodes: "," }), /name one/);
  await rejects(reboot({ context: "one" }), /name one/);
  deepStrictEqual([proxy.called, proxy.audited], [["a"], ["talos_access one"]]);
});

Deno.test("TalosProxy joins replies and failures, without tokens or the caller's metadata", async () => {
  await using proxy = await startProxy({
    hostname: (_, { metadata }) => ({
      messages: [{ hostname: `${[...metadata].join(" ")} ${TOKEN}` }],
    }),
    version: () => {
      throw new CodedError("aborted", `no ${TOKEN}`);
    },
  });
  const metadata = { nodes: "gone,c", "talos-role": "os:admin", cookie: "a=b" };
  const { messages } = await proxy.client.hostname({}, { metadata });
  deepStrictEqual(
    messages.map(({ metadata, hostname }) => [metadata?.hostname, metadata?.error, hostname]),
    [
      ["gone", 'Cannot reach machine "gone": it is off', ""],
      ["c", "", `user-agent,batuta talos-role,os:reader ${"*".repeat(TOKEN.length)}`],
    ],
  );
  await rejects(proxy.client.version({}, { metadata: { node: "a" } }), {
    code: "aborted",
    message: "no REDACTED",
  });
});

Deno.test("TalosProxy applies backpressure for a slow reader until the call ends", async () => {
  const ended = Promise.withResolvers<void>();
  let sent = 0;
  await using proxy = await startProxy({
    version: () => ({}),
    etcdSnapshot: async function* () {
      try {
        for (; sent < 1_000; sent++) yield { bytes: new Uint8Array(65_536) };
      } finally {
        ended.resolve();
      }
    },
  });
  const options = { metadata: { node: "a" } };
  for await (const _ of proxy.client.etcdSnapshot({}, options)) {
    // Other calls keep working; ten of them without stream progress show that the stream is paused.
    for (let before = -1; before !== sent;) {
      before = sent;
      for (let round = 0; round < 10; round++) await proxy.client.version({}, options);
    }
    break;
  }
  await ended.promise;
  ok(sent < 500, `${sent} messages`);
});

Deno.test("TalosProxy refuses more calls than an account may have open", async () => {
  await using proxy = await startProxy({ version: () => ({ messages: [{}] }) });
  const ids = Array.from({ length: MAX_OPEN_CALLS + 1 }, (_, index) => String(index));
  await Promise.all(ids.map((id) => createResource(proxy.state, Machine, id, { spec: {} })));
  const call = (count: number) =>
    proxy.client.version({}, { metadata: { nodes: ids.slice(0, count).join() } });
  await rejects(call(ids.length), /the limit is 2000/);
  for (const count of [MAX_OPEN_CALLS, 1]) {
    strictEqual(
      (await call(count)).messages.filter(({ metadata }) => !metadata?.error).length,
      count,
    );
  }
});

Deno.test("TalosProxy runs a Reader's health check as os:admin, on the cluster's own endpoint", async () => {
  const service = implementService(ClusterService, {
    healthCheck: async function* (_request, { metadata }) {
      yield await Promise.resolve({ message: String(metadata.get("talos-role")) });
    },
  });
  await using proxy = await startProxy({}, "accounts", [service]);
  const { sign } = await enrol(proxy.state, "ann@example.org", "Reader");
  const client = createClient(ClusterService, proxy.connect(sign));
  const check = (forceEndpoint: string) =>
    Array.fromAsync(client.healthCheck({ clusterInfo: { forceEndpoint } }, {
      metadata: { runtime: "Talos", node: "a" },
    }));
  deepStrictEqual((await check("")).map(({ message }) => message), ["os:admin"]);
  await rejects(check("other.example:6443"), /without --k8s-endpoint/);
});

Deno.test("TalosProxy copies the directories of talosctl cgroups, and no other", async () => {
  await using proxy = await startProxy({
    copy: async function* () {
      yield await Promise.resolve({ bytes: Uint8Array.of(1) });
    },
  });
  const copy = (rootPath: string) =>
    Array.fromAsync(proxy.client.copy({ rootPath }, { metadata: { runtime: "Talos", node: "a" } }));
  strictEqual((await copy("/sys/fs/cgroup")).length, 1);
  for (const path of ["/system/state", "/sys/fs/cgroup/../../../system/state", "/"]) {
    await rejects(copy(path), { code: "permissionDenied" });
  }
});
