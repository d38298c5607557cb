// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The cluster's health checks judge a patch that needs no reboot.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { json } from "../../lab/kubernetes/messages.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { createResource, ctl, listResources, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const CHECKS = `
- name: shop
  service: default/web:80
  path: /healthz
  from: node
`;
const NO_CORDON = `
- name: storage
  apiVersion: v1
  resource: nodes
  condition: "!has(object.spec.unschedulable) || !object.spec.unschedulable"
`;

Deno.test("a health check stops a patch at its first machine", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server } = site;
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  await site.settled(() => servesApi(plane) && workers.every((each) => each.view().isReady));
  const [cluster] = site.world.clusters().values();
  ok(cluster);
  const { objects, nodes } = cluster;
  const labels = { app: "web" };
  objects.all.set("Service/default/web", { spec: { selector: labels, ports: [{ port: 80 }] } });
  objects.all.set("Deployment/default/web", { spec: { template: { metadata: { labels } } } });
  const setChecks = async (text: string): Promise<void> => {
    const [code, output] = await ctl(
      server,
      "cluster",
      "set",
      CLUSTER,
      "--yes",
      `--health-checks=${text}`,
    );
    strictEqual(code, 0, output);
  };
  await setChecks(CHECKS);

  await t.step("a label that fails the check is rolled back", async () => {
    objects.handlers.set("default/web", () => json(workers.some(has("harmful")) ? 500 : 200, {}));
    await site.patch("500-label", "machine: {nodeLabels: {harmful: 'yes'}}", "workers");
    await within(DEADLINE_MS, "the rollback is complete", async () => {
      ok(workers.filter(has("harmful")).length <= 1);
      return (await listResources(server.state, ConfigRollback))[0]?.spec.isComplete === true;
    });
    const [, text] = await ctl(server, "explain", "cluster", CLUSTER);
    match(text, /health check "shop" fails: the response has status 500/);
    await site.revert("500-label");
    await site.settled(() => !workers.some(has("harmful")));
  });

  await t.step("a check that a cordon would fail lets the patch pass", async () => {
    await setChecks(CHECKS + NO_CORDON);
    await site.patch("500-pods", "machine: {kubelet: {extraConfig: {maxPods: 200}}}", "workers");
    let wasCordoned = false;
    await site.settled(() => {
      wasCordoned ||= nodes.list().some(({ unschedulable }) => unschedulable);
      return workers.every(has("maxPods"));
    });
    ok(!wasCordoned);
    deepStrictEqual(await listResources(server.state, ConfigRollback), []);
  });

  await setChecks("default");
  const job = "{spec: {template: {spec: {containers: [{name: check, image: check}]}}}}";
  const failJobsIf = (fails: () => boolean): unknown =>
    Object.defineProperty(cluster.pods.jobs, "failure", {
      configurable: true,
      get: () => fails() ? "orders fail" : undefined,
    });
  await createResource(server.state, KubernetesHealthCheck, "orders", { job }, {
    [LABEL_CLUSTER]: CLUSTER,
  });

  await t.step("a patch that fails a Job is rolled back", async () => {
    failJobsIf(() => workers.some(has("podPidsLimit")));
    await site.patch("600-pids", "machine: {kubelet: {extraConfig: {podPidsLimit: 9}}}", "workers");
    await within(DEADLINE_MS, "the rollback is complete", async () => {
      ok(workers.filter(has("podPidsLimit")).length <= 1);
      return (await listResources(server.state, ConfigRollback))[0]?.spec.isComplete === true;
    });
    match((await ctl(server, "explain", "cluster", CLUSTER))[1], /"orders" fails: orders fail/);
    await site.revert("600-pids");
    await site.settled(() => !workers.some(has("podPidsLimit")));
  });

  await t.step("a Job that a cordon would fail lets the patch pass", async () => {
    let hasFailed = false;
    failJobsIf(() => nodes.list().some(({ unschedulable }) => unschedulable) && (hasFailed = true));
    await site.patch("600-qps", "machine: {kubelet: {extraConfig: {kubeAPIQPS: 60}}}", "workers");
    await site.settled(() => workers.every(has("kubeAPIQPS")));
    ok(!hasFailed);
    deepStrictEqual(await listResources(server.state, ConfigRollback), []);
  });
});
