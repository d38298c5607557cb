// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// An existing cluster gets the workers' host entries, keeps them through replacements, and drops them.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { listHostAddresses } from "../../talos/config/generate/testing.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

const SERVER = "fdae:41e4:649b:9303::1";
const [BALANCER, NAME] = [
  `https://[${SERVER}]:10000`,
  "https://control-plane.batuta.internal:6443",
];

function routeOf({ config = "" }: EmulatedMachine): string {
  const documents = parseDocuments(config);
  return [configFacts(documents).endpoint, ...listHostAddresses(documents)].join(" ");
}

/** Proves by the certificate that the server's port 6443 leads the worker to its own cluster. */
async function callThroughServer(worker: EmulatedMachine): Promise<void> {
  const ca = configFacts(parseDocuments(worker.config ?? "")).kubernetesCa?.crt ?? "";
  const plain = await worker.dial({ host: SERVER, port: 6443 }, AbortSignal.timeout(DEADLINE_MS));
  (await wrapTlsClient(plain, { ca, verifyAddress: "127.0.0.1", alpn: ["http/1.1"] })).close();
}

Deno.test("workers get their control planes' addresses, follow replacements, and go back", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, world, startMachine } = await startSite(cleanup, 0, {
    // The cluster starts as an adopted or an older one does.
    settings: { risks: { bootWithoutServer: false } },
  });
  const start = (index: number) => startMachine({ hardware: hardwareOf("routes", index) });
  const [first, second, workers] = [start(1), start(2), [start(3), start(4)]];
  for (const { uuid } of [first, second, ...workers]) await untilInventoried(state, uuid);
  await createCluster(state, [first.uuid], workers.map(({ uuid }) => uuid));
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "1s" } });
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  const run = async (...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, 0, output);
    return output;
  };
  const set = (value: string, ...more: string[]) =>
    run("cluster", "set", CLUSTER, "--boot-without-server", value, ...more);
  const settle = () => run("cluster", "status", CLUSTER, "--timeout", "8m");
  const before = workers.map(({ bootId, config }) => ({ bootId, config }));
  const histories = workers.map((worker) => {
    const routes = [routeOf(worker)];
    cleanup.defer(worker.onChange(() => {
      if (routeOf(worker) !== routes.at(-1)) routes.push(routeOf(worker));
    }));
    return routes;
  });

  const plan = await set("on", "--dry-run");
  match(plan, /^\s*\+ *bootTimeout: 2m0s$/m);
  match(plan, /^\s*\+ +endpoint: https:\/\/control-plane\.batuta\.internal:6443$/m);
  doesNotMatch(plan, /reboots \d/);
  await set("on", "--yes");
  await settle();
  const [one, two] = [first.hardware.address, second.hardware.address];
  const steps = [BALANCER, `${BALANCER} ${one} ${SERVER}`, `${NAME} ${one} ${SERVER}`];
  deepStrictEqual(histories, [steps, steps]);
  for (const worker of workers) await callThroughServer(worker);

  const { etcd } = world.cluster([...world.clusters().keys()].find(Boolean) ?? "");
  const { remove } = etcd;
  const atRemoval: string[] = [];
  etcd.remove = (...args) => {
    atRemoval.push(...workers.map(routeOf));
    return remove.apply(etcd, args);
  };
  await run("machine", "replace", first.uuid, "--with", second.uuid, "--yes", "--timeout", "8m");
  await settle();
  ok(atRemoval.length > 0);
  deepStrictEqual(new Set(atRemoval), new Set([`${NAME} ${two} ${SERVER}`]));

  await set("off", "--yes");
  await settle();
  deepStrictEqual(workers.map(({ bootId, config }) => ({ bootId, config })), before);
});
