// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

import { findResource } from "../../lib/cosi/typed.ts";
import { Probe_Result as Result } from "../../proto/gen/batuta/verification_pb.ts";
import { ConfigVerification } from "../../resources/config/config_verification.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { within } from "../support/server_process.ts";
import { startRealCluster, TIMEOUT_MINUTES, WORKERS } from "./cluster.ts";

/** Answers /healthz with status 200, and any other path with 500. */
const SERVER = String.raw`$SIG{PIPE} = "IGNORE";
my $server = IO::Socket::IP->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1) or die $@;
while (1) {
  my $client = $server->accept or next;
  my $status = readline($client) =~ m{^GET /healthz } ? 200 : 500;
  1 while readline($client) =~ /\S/;
  print $client "HTTP/1.1 $status X\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok";
}`;

function manifestsOf(image: string): string {
  const [metadata, labels] = [{ name: "shop", namespace: "default" }, { app: "shop" }];
  const container = { name: "shop", image, command: ["perl", "-MIO::Socket::IP", "-e", SERVER] };
  const pod = {
    nodeSelector: { "node-role.kubernetes.io/control-plane": "" },
    tolerations: [{ operator: "Exists" }],
    containers: [container],
  };
  return [{
    apiVersion: "v1",
    kind: "Service",
    metadata,
    spec: { selector: labels, ports: [{ port: 80, targetPort: 8080 }] },
  }, {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata,
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
  }].map((each) => JSON.stringify(each)).join("\n---\n");
}

Deno.test({
  name:
    "a request reaches a real Service through the API server and from a node (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const { ctl, kubectl, state, untilReady } = await startRealCluster(cleanup, {
      workers: 1,
      applications: ["web"],
    });
    const worker = WORKERS[0]?.uuid ?? "";
    const until = (goal: string, holds: () => Promise<boolean>) =>
      within(TIMEOUT_MINUTES * 60_000, goal, holds);
    const setCheck = (fields: string) =>
      ctl(["cluster", "set", "lab", "--yes", `--health-checks={name: shop, ${fields}}`]);
    const image = await kubectl([
      ...["get", "deployment/web", "--namespace=acceptance"],
      "-o=jsonpath={.spec.template.spec.containers[0].image}",
    ]);
    await kubectl(["apply", "--server-side", "--validate=false", "-f", "-"], manifestsOf(image));
    await kubectl(["rollout", "status", "deployment/shop", "--namespace=default"]);

    const failures = [
      ["service: default/none:80", /there is no Service default\/none/],
      ["service: default/shop:81", /reaches no ready pod of Service default\/shop on port 81/],
      ["service: default/shop:80", /the response has status 500/],
    ] as const;
    await setCheck(failures[0][0]);
    await ctl(["machine", "drain", worker, "--no-wait"]);
    for (const [fields, reason] of failures) {
      await setCheck(fields);
      await until(
        `the drain reports ${reason}`,
        async () =>
          reason.test((await findResource(state, MachineDisruption, worker))?.spec.reason ?? ""),
      );
    }
    await ctl(["machine", "uncordon", worker]);

    await setCheck("service: default/shop:80, path: /healthz, from: node");
    await ctl(["cluster", "set", "lab", "--yes", "--control-plane-watch=0s"]);
    await ctl(
      ["patch", "create", "pods", "-c", "lab", "--set", "workers", "-f", "-", "--yes"],
      "machine: {kubelet: {extraConfig: {maxPods: 200}}}",
    );
    await until("the probe pod has sent the request", async () => {
      const { probes = [] } = (await findResource(state, ConfigVerification, worker))?.spec ?? {};
      const probe = probes.find(({ healthCheck }) => healthCheck === "shop");
      return probe?.baseline === Result.PASSED;
    });
    await untilReady();
  },
});
