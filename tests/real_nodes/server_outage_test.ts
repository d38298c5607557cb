// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// A cluster without any option boots without the server: the step `server-outage` of the acceptance
// suite, on real nodes.

import { ok } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { startSite as startNetwork } from "../../lab/node/site.ts";
import { createWorld } from "../../lab/world.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { deployApplications } from "../acceptance/application.ts";
import { createClients } from "../acceptance/clients.ts";
import type { StepContext } from "../acceptance/cluster.ts";
import { parseOptions } from "../acceptance/options.ts";
import { surviveServerOutage } from "../acceptance/outage_step.ts";
import { listMachines } from "../acceptance/preflight.ts";
import { CLUSTER, createCluster, untilInventoried } from "../support/emulated_cluster.ts";
import { canRunRealNodes, hasProgram } from "../support/lab_server.ts";
import { TEST_PROGRAM } from "../support/program.ts";
import { listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";
import { asTrees, readPod } from "../../adapters/kubernetes/objects.ts";

/** Passes its actions to the test, and runs clients in the network of the nodes. */
function outageScript(socket: string, networkPid: string): string {
  return `#!/bin/sh
if [ "$1" = run ]; then shift; exec nsenter --target ${networkPid} --net "$@"; fi
exec curl --fail --silent --show-error --unix-socket ${socket} "http://localhost/$1/$2"
`;
}

Deno.test({
  name: "a new cluster boots without the server (needs real nodes and talosctl)",
  ignore: !canRunRealNodes() || !hasProgram("talosctl", "help") || !hasProgram("curl", "--version"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const folder = await makeHome(cleanup);
    const [network, programs] = [await startNetwork(cleanup), findKubernetesPrograms()];
    ok(programs !== undefined);
    const { server, state, startMachine } = await startSite(cleanup, 0, {
      world: createWorld(Date.now, { programs, site: network, directory: `${folder}/kubernetes` }),
      versions: { [TALOS_VERSION]: network.versions },
      settings: {
        auth: { breakGlass: true },
        etcdBackup: { folder: `${folder}/backups`, defaultInterval: "0s" },
        serverBackup: { interval: "0s" },
        kubernetesReleases: { discover: false },
      },
    });
    const machines = [1, 2, 3, 4].map((at) => startMachine({ hardware: hardwareOf("outage", at) }));
    const ids = machines.map(({ uuid }) => uuid);
    for (const id of ids) await untilInventoried(state, id);

    const act = async (action = "", uuid = ""): Promise<void> => {
      console.log(action, uuid);
      const machine = machines.find((each) => each.uuid === uuid);
      if (action === "off") return await machine?.powerOff();
      if (action === "on") return machine?.powerOn();
      for (const each of machines) each.setInternet(action === "reconnect");
      await (action === "reconnect" ? server.start() : server.end("SIGKILL"));
    };
    const [socket, script] = [`${network.directory}/outage.sock`, `${folder}/outage`];
    cleanup.use(Deno.serve({ path: socket, onListen: () => {} }, async ({ url }) => {
      await act(...url.split("/").slice(-2));
      return new Response();
    }));
    await Deno.writeTextFile(script, outageScript(socket, network.pid), { mode: 0o700 });

    const options = parseOptions([
      ...["--endpoint", `http://127.0.0.1:${server.apiPort}`, `--outage-command=${script}`],
      ...["--observe=10s", "--machines", ...ids],
      `--timeout=${Deno.env.get("BATUTA_TIMEOUT") ?? "10m"}`,
      ...TEST_PROGRAM === undefined ? [] : ["--batuta", TEST_PROGRAM],
    ]);
    const { signal } = new AbortController();
    const clients = createClients(options, folder, signal);
    // The suite's own set-up polls with the CLI, which takes the CPU from the nodes.
    const [kubernetes = ""] = network.versions;
    await createCluster(state, ids.slice(0, 3), ids.slice(3), undefined, TALOS_VERSION, kubernetes);
    await within(options.timeoutMs, "all machines are ready", async () => {
      const members = await listResources(state, ClusterMachineStatus);
      return members.filter(({ spec }) => spec.ready && spec.configUpToDate).length === ids.length;
    });
    const [listed] = await Promise.all([
      listMachines(clients),
      clients.ctl([
        "kubeconfig",
        CLUSTER,
        clients.kubeconfig,
        "--service-account=test",
        "--groups=system:masters",
        "--ttl=24h",
      ]),
    ]);
    const members = ids.flatMap((id) => listed.filter(({ uuid }) => uuid === id));
    const plan = {
      cluster: CLUSTER,
      controlPlanes: members.slice(0, 3),
      workers: members.slice(3),
      talos: { from: TALOS_VERSION, to: undefined },
      kubernetes: { from: kubernetes, to: undefined },
      diskEncryption: false,
      sitePatches: [],
      controlPlanePatches: [],
    };
    const context: StepContext = { ...clients, plan, options, signal };
    console.log("the cluster is ready");
    await within(options.timeoutMs, "CoreDNS is ready on two nodes", async () => {
      const query = "-n kube-system get pods -l k8s-app=kube-dns -o json".split(" ");
      const pods = asTrees(JSON.parse(await clients.kubectl(query)).items).map(readPod)
        .filter(({ isReady, isTerminating }) => isReady && !isTerminating);
      return new Set(pods.map(({ node }) => node)).size === 2;
    });
    context.applications = cleanup.use(
      await deployApplications(clients, plan),
    );
    console.log("the applications run");
    console.log(await surviveServerOutage(context));
  },
});
