// SPDX-License-Identifier: AGPL-3.0-or-later

/** The scenario of `tun_proxy_test.ts`, which runs it in a network namespace. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { dirname } from "node:path";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
} from "../support/emulated_cluster.ts";
import { runProgram } from "../support/run_program.ts";
import { startServerProcess, within } from "../support/server_process.ts";

async function main(): Promise<void> {
  // This fails outside the test's namespace, before an interface is created.
  await runProgram("ip", ["link", "show", "bv1"]);
  await using server = await startServerProcess({
    settings: {
      wireguard: { advertisedEndpoint: "127.0.0.1:50180" },
      kubernetesProxy: { bindAddress: "127.0.0.1:8095" },
    },
  });
  const countLogged = (text: string): number =>
    server.logLines.filter((line) => line.includes(text)).length;
  await using machine = startTestMachine(server);
  await createCluster(server.state, [machine.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(server.state));
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal }),
    authority: `127.0.0.1:${server.apiPort}`,
  });
  const { kubeconfig } = await createClient(ManagementService, channel)
    .kubeconfig({ grantType: "token" }, { metadata: { context: CLUSTER } })
    .finally(() => channel.close());
  const home = dirname(server.configPath);
  const env = { HOME: home, KUBECONFIG: `${home}/kubeconfig` };
  await Deno.writeFile(env.KUBECONFIG, kubeconfig);
  const listNodes = async (): Promise<void> =>
    match(await runProgram("kubectl", ["get", "--raw", "/api/v1/nodes"], { env }), /"Ready"/);
  await listNodes();

  strictEqual(await server.end("SIGTERM"), 0);
  const starting = server.start();
  await within(DEADLINE_MS, "the proxy listens", () => countLogged("kubernetes proxy started") > 1)
    .then(listNodes).finally(() => starting);
  ok(countLogged("tunnel started over a TUN interface") === 2, server.logLines.join("\n"));
}

if (import.meta.main) await main();
