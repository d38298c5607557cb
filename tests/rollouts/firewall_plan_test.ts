// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A firewall that restricts the node port of a Service, from the plan to the last worker.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { assertShown } from "../support/manual_output.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

function restricting(protocol: string): string {
  return `{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: only-${protocol},
    portSelector: {protocol: ${protocol}, ports: [30000-32767]}, ingress: [{subnet: 192.0.2.7/32}]}`;
}

Deno.test("a firewall waits until each restricted port is accepted", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server } = site;
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  await site.settled(() => servesApi(plane) && workers.every((each) => each.view().isReady));
  strictEqual((await ctl(server, "cluster", "status", CLUSTER, "--timeout", "3m"))[0], 0);
  const [cluster] = site.world.clusters().values();
  ok(cluster);
  const ports = ["TCP", "UDP"].map((protocol) => ({ protocol, port: 53, nodePort: 31_053 }));
  cluster.objects.all.set("Service/default/dns", {
    apiVersion: "v1",
    kind: "Service",
    metadata: { namespace: "default", name: "dns" },
    spec: { type: "NodePort", ports },
  });

  await t.step("one command closes a port on purpose", async () => {
    const file = await Deno.makeTempFile();
    cleanup.defer(() => Deno.remove(file));
    await Deno.writeTextFile(file, restricting("tcp"));
    const create = ["patch", "create", "tcp", "-c", CLUSTER, "--set=workers", "-f", file, "--yes"];
    const [code, plan] = await ctl(server, ...create);
    strictEqual(code, 1, plan);
    const named = plan.replaceAll(`${CLUSTER}-`, "prod-");
    assertShown("docs/clusters/networking.md", "Risks:", named);
    const [, id = ""] = /--accept-risk ([\w-]+)/.exec(plan) ?? [];
    const [accepted, output] = await ctl(server, ...create, "--accept-risk", id, "--wait");
    strictEqual(accepted, 0, output);
    ok(workers.every(has("only-tcp")));
    deepStrictEqual(await listResources(server.state, ConfigRollback), []);
  });

  await t.step("a patch without a plan waits until the Service is gone", async () => {
    await site.patch("500-udp", restricting("udp"), "workers");
    await within(
      DEADLINE_MS,
      "the port is named",
      async () => (await ctl(server, "explain", "cluster", CLUSTER))[1].includes("port 31053/udp"),
    );
    ok(!workers.some(has("only-udp")));
    cluster.objects.all.delete("Service/default/dns");
    await site.settled(() => workers.every(has("only-udp")));
  });
});
