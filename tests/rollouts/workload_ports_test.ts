// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// The probes of the ports of node "a". Its probe pods are emulated, and so is each connection.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { listWorkloadPorts } from "../../adapters/kubernetes/workload_ports.ts";
import {
  listFollowerProbes,
  listNetworkProbes,
} from "../../controllers/safety/probes/network_tests.ts";
import {
  describeFailure,
  isAdditional,
  isOpen,
  isUntested,
} from "../../controllers/safety/probes/results.ts";
import { createProbeRunner, type ProbeAction } from "../../controllers/safety/probes/runner.ts";
import type { ProbePorts } from "../../controllers/safety/probes/subject.ts";
import { BarePodTable } from "../../lab/kubernetes/bare_pods.ts";
import { probeClientOf } from "../support/probe_client.ts";
import { at, podOf } from "./workloads.ts";

const { signal } = new AbortController();
const INGRESS = podOf("ingress", "a", {
  kind: "DaemonSet",
  owner: "ingress",
  spec: { hostNetwork: true },
  container: { ports: [{ containerPort: 443 }, { containerPort: 53, protocol: "UDP" }] },
  status: { hostIP: "node", podIP: "node" },
});

function database(podIP: string, status: Tree = {}): Tree {
  const container = { ports: [{ containerPort: 3306, hostPort: 33_306 }] };
  return podOf(podIP, "a", { container, status: { hostIP: "node", podIP, ...status } });
}

async function startNode(items: Tree[], closed: string[] = [], isFirst = false) {
  const pods = new BarePodTable();
  for (const name of ["a", "b"]) {
    pods.hosts.add({
      address: name,
      nodeName: () => name,
      documents: () => [],
      sandboxError: () => undefined,
      pull: () => Promise.resolve(undefined),
      connects: () => true,
    });
  }
  const world = { items, closed, attempts: [] as string[], nowMs: 1_000_000 };
  const client = probeClientOf(pods, () => {});
  const kubernetes: ProbePorts["kubernetes"] = {
    ...client,
    listWorkloadPorts: (_target, node) => listWorkloadPorts(() => Promise.resolve(world), node),
    runInProbePod: (target, run) => {
      if (run.attempts[0]?.verb !== "connect") return client.runInProbePod(target, run);
      const addresses = run.attempts.map(({ host, port }) => `${host}:${port}`);
      world.attempts.push(...addresses);
      return Promise.resolve(addresses.map((each) => world.closed.includes(each) ? "timeout" : ""));
    },
  };
  const talos = {} as ProbePorts["talos"];
  const ports = { kubernetes, talos, clock: { nowMs: () => world.nowMs } };
  const subject = {
    node: { name: "a", target: { machineId: "a", address: "", boot: "" }, isControlPlane: false },
    ...{ peers: [], others: new Map([["b", true]]), documents: [], image: "i", isDrained: false },
    cluster: {} as KubernetesTarget,
  };
  const runner = createProbeRunner(ports, "test");
  let probes = isFirst
    ? (await listNetworkProbes(ports, subject, signal)).filter(isAdditional)
    : await listFollowerProbes(ports, subject, ["b"], signal);
  const run = async (kind: ProbeAction["kind"], rounds = 8) => {
    for (let round = 0; round < rounds; round++, world.nowMs += 5_000) {
      probes = await runner.run({ kind, probes, run: "1" }, subject, signal);
    }
    return probes;
  };
  await run("baseline");
  return { world, run, network: pods.network };
}

Deno.test("each port gets one connection before the change, and one after it", async () => {
  const { world, run } = await startNode([database("db1"), database("db2"), INGRESS]);
  world.items = [INGRESS, database("db3")];
  deepStrictEqual((await run("result")).filter(isOpen), []);
  await run("watch");
  deepStrictEqual(world.attempts, [
    ...["node:33306", "node:443", "db1:3306"],
    ...["node:33306", "node:443", "db3:3306"],
  ]);
});

Deno.test("a closed host port fails on a drained node, until it is open again", async () => {
  const { world, run } = await startNode([database("db"), INGRESS]);
  Object.assign(world, { items: [INGRESS], closed: ["node:443", "node:33306", "db:3306"] });
  strictEqual(
    describeFailure(await run("result")),
    'probe "connect": a pod on b cannot reach host port 443 of DaemonSet shop/ingress: timeout',
  );
  world.closed = [];
  deepStrictEqual((await run("result")).filter(isOpen), []);
});

Deno.test("the first machine's own pods must still reach its host ports", async () => {
  const { world, run } = await startNode([database("db"), INGRESS], [], true);
  deepStrictEqual(world.attempts, ["node:33306", "node:443"]);
  world.closed = ["node:443"];
  match(describeFailure(await run("result")), /a pod on the same node cannot reach host port 443/);
});

Deno.test("a port that a policy closes is not judged, and is not untested", async () => {
  const { run } = await startNode([database("db")], ["db:3306"]);
  deepStrictEqual((await run("result")).filter((each) => isOpen(each) || isUntested(each)), []);
});

Deno.test("a restarted container without a readiness probe gets time to listen", async () => {
  const { world, run } = await startNode([database("db")]);
  const containerStatuses = [{ name: "main", state: { running: { startedAt: at(1_040) } } }];
  Object.assign(world, { items: [database("db", { containerStatuses })], closed: ["db:3306"] });
  const probes = await run("result");
  deepStrictEqual([describeFailure(probes), probes.some(isOpen)], ["", true]);
  match(describeFailure(await run("result", 20)), /port 3306 of Deployment shop\/web/);
});

Deno.test("a later worker fails if its pods cannot reach those of a changed one", async () => {
  const { run, network } = await startNode([]);
  network.isolated.add("a");
  match(describeFailure(await run("result")), /cannot reach a pod on b/);
});
