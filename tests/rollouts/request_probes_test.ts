// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// A health check with `from: node`, on the emulated pod network.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { listRequestProbes } from "../../controllers/safety/probes/request_probes.ts";
import { describeFailure, isOpen, reopen } from "../../controllers/safety/probes/results.ts";
import { createProbeRunner, type ProbeAction } from "../../controllers/safety/probes/runner.ts";
import type { ProbePorts } from "../../controllers/safety/probes/subject.ts";
import { BarePodTable } from "../../lab/kubernetes/bare_pods.ts";
import { json } from "../../lab/kubernetes/messages.ts";
import { ObjectTable } from "../../lab/kubernetes/objects.ts";
import { probeClientOf } from "../support/probe_client.ts";

const CHECKS = `
- longhorn
- { name: proxied, service: "shop/web:80" }
- { name: shop, service: "shop/web:80", path: "/up?a=1,2", status: 204, from: node }`;

Deno.test("a request that fails from the changed node fails its probes, unless the node is drained", async () => {
  const [pods, objects, labels] = [new BarePodTable(), new ObjectTable(), { app: "web" }];
  objects.all.set("Service/shop/web", { spec: { selector: labels, ports: [{ port: 80 }] } });
  objects.all.set("Deployment/shop/web", { spec: { template: { metadata: { labels } } } });
  let [status, nowMs] = [204, 0];
  objects.handlers.set("shop/web", (target) => json(target === "/up?a=1,2" ? status : 404, {}));
  pods.hosts.add({
    address: "10.0.0.1",
    nodeName: () => "a",
    documents: () => [],
    sandboxError: () => undefined,
    pull: () => Promise.resolve(undefined),
    connects: () => true,
  });
  const runner = createProbeRunner({
    talos: {} as ProbePorts["talos"],
    kubernetes: probeClientOf(pods, () => {}, objects),
    clock: { nowMs: () => nowMs },
  }, "test");
  const subject = {
    node: { name: "a", target: { machineId: "a", address: "", boot: "" }, isControlPlane: false },
    peers: [],
    others: new Map(),
    cluster: {} as KubernetesTarget,
    documents: [],
    image: "registry.example/kubelet:1",
    isDrained: false,
  };
  let probes = listRequestProbes(CHECKS, "cluster.local");
  const run = async (kind: ProbeAction["kind"], isDrained = false): Promise<string> => {
    const [id, { signal }] = [String(nowMs), new AbortController()];
    probes = probes.map(reopen);
    for (const endMs = nowMs + 20_000; nowMs < endMs; nowMs += 5_000) {
      probes = await runner.run({ kind, probes, run: id }, { ...subject, isDrained }, signal);
    }
    return describeFailure(probes);
  };
  await run("baseline");
  deepStrictEqual([await run("result"), probes.map(isOpen)], ["", [false]]);
  status = 200;
  match(await run("result"), /"shop" fails in a pod on this node: the response has status 200/);
  strictEqual(await run("result", true), "");

  // A request that fails before the change judges nothing, but stays visible.
  probes = listRequestProbes(CHECKS, "cluster.local");
  await run("baseline");
  deepStrictEqual([await run("result"), probes.map(isOpen)], ["", [false]]);
});
