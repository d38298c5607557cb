// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the discovery service's outer port with the Go client that Talos uses.

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { Cluster as Discovery } from "../../proto/gen/talos/discovery_pb.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { bundleOfSecrets } from "../../talos/config/secrets/bundle.ts";
import { createCluster, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { TextLineStream } from "../support/line_stream.ts";
import { buildMachinery } from "../configuration/machinery.ts";

const { program = "", reason } = await buildMachinery();

interface View {
  readonly publicIp: string;
  readonly peers: Record<string, number[]>;
}

/** Runs one node, and collects its views. See `DiscoveryNode` in machinery/discovery.go. */
function startNode(cleanup: AsyncDisposableStack, description: Record<string, unknown>) {
  const args = ["discovery", JSON.stringify({ ttlMs: 1_800_000, ...description })];
  const child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped" }).spawn();
  const views: View[] = [];
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream());
  const reading = (async () => {
    for await (const line of lines) views.push(JSON.parse(line));
  })();
  let closing: Promise<void> | undefined;
  let killing: Promise<unknown> | undefined;
  const leave = () => closing ??= child.stdin.close().catch(() => {});
  const kill = () => killing ??= (child.kill("SIGKILL"), child.status.then(leave));
  cleanup.defer(async () => void await Promise.all([kill(), reading]));
  const sees = (peers: View["peers"]): Promise<void> => {
    const textOf = (all: View["peers"] = { none: [] }) =>
      JSON.stringify(Object.entries(all).map(([id, ports]) => [id, ports.toSorted()]).sort());
    return within(DEADLINE_MS, textOf(peers), () => textOf(views.at(-1)?.peers) === textOf(peers));
  };
  return { views, sees, leave, kill };
}

async function configFor(directory: string, endpoint: string) {
  const key = crypto.getRandomValues(new Uint8Array(32)).toBase64();
  await Deno.writeTextFile(`${directory}/key`, key, { mode: 0o600 });
  return parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
    api: { bindAddress: "127.0.0.1:0" },
    siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
    imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
    state: { sqlite: { path: `${directory}/state.sqlite` }, key: { file: `${directory}/key` } },
    machineStore: { path: `${directory}/machines.sqlite` },
    talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
    serviceAccountKeyType: "ecdsa-p256",
    discovery: { enabled: true, bindAddress: endpoint },
  }));
}

Deno.test({
  name: `the Go client finds its peers through the discovery service${
    reason ? ` (skipped: ${reason})` : ""
  }`,
  ignore: reason !== undefined,
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(directory, { recursive: true }));
    const port = freeTcpPort();
    const endpoint = `127.0.0.1:${port}`;
    const config = await configFor(directory, endpoint);
    let server = await startServer(config, { log });
    cleanup.defer(() => server.close());
    await createCluster(server.state, []);
    const secrets = () => listResources(server.state, ClusterSecret)[0]?.spec;
    await within(DEADLINE_MS, "the cluster has secrets", () => secrets() !== undefined);
    const { id: clusterId, secret } = bundleOfSecrets(secrets() ?? assert.fail()).cluster;
    const start = (id: string, more = {}) =>
      startNode(cleanup, { endpoint, clusterId, secret, id, ...more });

    const a = start("a", { seenPorts: { b: [2, 3], unknown: [4] } });
    const b = start("b", { ports: [1, 2] });
    const [leaving, brief] = [start("leaving"), start("brief", { ttlMs: 2_000 })];
    await a.sees({ b: [1, 2, 3], leaving: [], brief: [] });
    assert.equal(a.views.at(-1)?.publicIp, "127.0.0.1");

    // One node deletes its entry, and the entry of another expires.
    await Promise.all([leaving.leave(), brief.kill()]);
    await a.sees({ b: [1, 2, 3] });

    // After the restart, only the server's copy can tell the first node about the second.
    await Promise.all([b.kill(), leaving.kill()]);
    await server.close();
    server = await startServer(config, { log });
    start("late");
    await a.sees({ b: [1, 2, 3], late: [] });
    const sinceB = a.views.slice(a.views.findIndex(({ peers }) => "b" in peers));
    assert.ok(sinceB.every(({ peers }) => "b" in peers));
    assert.match(await server.registry.metrics(), /^batuta_discovery_affiliates 4$/m);

    const dial = (signal: AbortSignal) => dialTcp({ hostname: "127.0.0.1", port, signal });
    const channel = cleanup.adopt(createChannel({ dial, authority: endpoint }), (it) => it.close());
    const client = createClient(Discovery, channel);
    const foreign = { clusterId: "other", affiliateId: "a", ttl: { seconds: 60n } };
    const calls = [
      () => client.hello({ clusterId: "other" }),
      () => client.list({ clusterId: "other" }),
      () => client.affiliateUpdate(foreign),
      () => client.affiliateDelete({ clusterId: "other", affiliateId: "a" }),
      () => Array.fromAsync(client.watch({ clusterId: "other" })),
    ];
    for (const call of calls) {
      await assert.rejects(call, (error) => codeOf(error) === "permissionDenied");
    }
    await assert.rejects(
      client.affiliateUpdate({ ...foreign, clusterId, affiliateData: new Uint8Array(100_000) }),
      (error) => codeOf(error) === "resourceExhausted",
    );
  },
});
