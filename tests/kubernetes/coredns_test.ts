// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The real scheduler places the lab's CoreDNS Deployment, which has the anti-affinity of Talos's.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { asTrees, readPod } from "../../adapters/kubernetes/objects.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { bootstrapObjects } from "../../lab/node/manifests.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { ClusterDnsStatus } from "../../resources/risk/independence.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import { CLUSTER, createCluster, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { ctl, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

const programs = findKubernetesPrograms();

Deno.test({
  name:
    "a new cluster spreads CoreDNS once, and later the doctor's command does (needs Kubernetes)",
  ignore: !programs || !hasProgram("kubectl", "help"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const directory = `${home}/kubernetes`;
    ok(programs);
    const { server, state, machines: [plane, worker] } = await startSite(cleanup, 2, {
      world: createWorld(Date.now, { programs, directory }),
    });
    ok(plane && worker);
    await createCluster(state, [plane.uuid]);
    await within(3 * DEADLINE_MS, "the cluster is ready", () => isReady(state));
    const [folder] = Deno.readDirSync(directory);
    const kubectl = async (line: string): Promise<string> => {
      const env = { HOME: home, KUBECONFIG: `${directory}/${folder?.name}/kubeconfig` };
      const result = await new Deno.Command("kubectl", { args: line.split(" "), env }).output();
      ok(result.success, new TextDecoder().decode(result.stderr));
      return new TextDecoder().decode(result.stdout);
    };
    const readyPods = async () =>
      asTrees(
        JSON.parse(await kubectl("-n kube-system get pods -l k8s-app=kube-dns -o json")).items,
      )
        .map(readPod).filter(({ isReady, isTerminating }) => isReady && !isTerminating);
    const untilOnNodes = async (count: number): Promise<Set<string>> => {
      await within(3 * DEADLINE_MS, `two replicas are ready on ${count} nodes`, async () => {
        const nodes = (await readyPods()).map(({ node }) => node);
        return nodes.length === 2 && new Set(nodes).size === count;
      });
      return new Set((await readyPods()).map(({ uid }) => uid));
    };
    const advice = async (): Promise<string[]> => {
      const [, json] = await ctl(server, "doctor", "-o", "json");
      const findings: { code: string; commands: string[] }[] = JSON.parse(json).findings;
      return findings.find(({ code }) => code === "CoreDNSOnOneNode")?.commands ?? [];
    };
    const status = async () => (await findResource(state, ClusterDnsStatus, CLUSTER))?.spec;

    const items = bootstrapObjects(parseDocuments(plane.config ?? ""))
      .filter((object) => readPod(object).name === "coredns");
    await Deno.writeTextFile(
      `${home}/dns.json`,
      JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    );
    await kubectl(`apply --validate=false -f ${home}/dns.json`);
    const first = await untilOnNodes(1);
    deepStrictEqual(await advice(), []);

    const [code, output] = await ctl(
      server,
      "cluster",
      "scale",
      CLUSTER,
      `--add=${worker.uuid}`,
      "--yes",
    );
    strictEqual(code, 0, output);
    strictEqual((await untilOnNodes(2)).intersection(first).size, 1);
    await within(
      DEADLINE_MS,
      "the server has seen that",
      async () => (await status())?.wasSpread === true,
    );

    await kubectl(`drain ${worker.view().hostname} --ignore-daemonsets`);
    const shared = await untilOnNodes(1);
    await kubectl(`uncordon ${worker.view().hostname}`);
    await within(
      DEADLINE_MS,
      "the node is recorded",
      async () => Boolean((await status())?.sharedNode),
    );
    const [selection, deletion = ""] = await advice();
    strictEqual(selection, `batuta ctl kubeconfig ${CLUSTER}`);
    deepStrictEqual(await untilOnNodes(1), shared);
    await kubectl(deletion.replace("kubectl ", ""));
    strictEqual((await untilOnNodes(2)).intersection(shared).size, 1);
    await within(DEADLINE_MS, "the finding is gone", async () => (await advice()).length === 0);
  },
});
