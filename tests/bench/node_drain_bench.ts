// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the time to empty one of four nodes on a real API server, alternately with `kubectl drain`.
 * Each node has about 30 pods of Deployments with three replicas. The kubelets are emulated, and start
 * or stop a pod within a second.
 *
 * It needs `kubectl` and the programs of the control plane on the path; see docs/reference/lab.md.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { asTrees, isEvictedByDrain, readPod } from "../../adapters/kubernetes/objects.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { writeExecutable } from "../support/program.ts";
import { ctl, within } from "../support/server_process.ts";
import { median, sized } from "./figures.ts";
import { secondsSince, show } from "./fleet_site.ts";
import { startCluster } from "./rollout_site.ts";

const [DEPLOYMENTS, REPLICAS] = [sized(40, 4), 3];
const ROUNDS = sized(2, 1);
const READY_MS = 180_000;

function deploymentOf(name: string): unknown {
  const labels = { app: name };
  const topologySpreadConstraints = [{
    maxSkew: 1,
    topologyKey: "kubernetes.io/hostname",
    whenUnsatisfiable: "ScheduleAnyway",
    labelSelector: { matchLabels: labels },
  }];
  const containers = [{ name, image: "app", resources: { requests: { cpu: "50m" } } }];
  const template = { metadata: { labels }, spec: { containers, topologySpreadConstraints } };
  const spec = { replicas: REPLICAS, selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec };
}

const programs = findKubernetesPrograms();
ok(programs, "The programs of Kubernetes are not on the path; see docs/reference/lab.md");
await using cleanup = new AsyncDisposableStack();
const directory = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
await writeExecutable(`${directory}/batuta`);
const kubernetes = { programs, directory: `${directory}/kubernetes` };
const layout = { controlPlanes: 1, workers: 3, speed: 50, kubernetes };
const { server } = await startCluster(cleanup, `${directory}/batuta`, layout);
const [files] = Deno.readDirSync(kubernetes.directory);

async function kubectl(...args: string[]): Promise<string> {
  const own = [
    `--kubeconfig=${kubernetes.directory}/${files?.name}/kubeconfig`,
    `--cache-dir=${directory}/cache`,
  ];
  return (await promisify(execFile)("kubectl", [...own, ...args], { maxBuffer: 1 << 26 })).stdout;
}

async function listPods() {
  return asTrees(JSON.parse(await kubectl("get", "pods", "-o=json")).items).map(readPod);
}

async function batuta(...args: string[]): Promise<void> {
  const [code, output] = await ctl(server, "machine", ...args);
  ok(code === 0, output);
}

const items = Array.from({ length: DEPLOYMENTS }, (_, at) => deploymentOf(`app-${at}`));
await Deno.writeTextFile(
  `${directory}/apps.json`,
  JSON.stringify({ kind: "List", apiVersion: "v1", items }),
);
await kubectl("create", `--filename=${directory}/apps.json`);
const worker = (await findResources(server.state, ClusterMachineIdentity))
  .find(({ metadata }) => LABEL_WORKER_ROLE in metadata.labels);
ok(worker);
const [machine, node] = [worker.metadata.id, worker.spec.nodename];

/** Then spreads new pods over all nodes again. */
async function time(drain: () => Promise<unknown>, uncordon: () => Promise<unknown>) {
  await within(READY_MS, "the pods have been ready for a while", async () => {
    const pods = await listPods();
    return pods.length === DEPLOYMENTS * REPLICAS &&
      pods.every(({ isReady, createdMs }) => isReady && Date.now() - createdMs > 10_000);
  });
  const countLeaving = async (): Promise<number> =>
    (await listPods()).filter((pod) => pod.node === node && isEvictedByDrain(pod)).length;
  const [count, startMs] = [await countLeaving(), performance.now()];
  await drain();
  const seconds = secondsSince(startMs);
  ok(await countLeaving() === 0, "The drain has left pods");
  console.error(`  ${count} pods in ${seconds.toFixed(1)} s`);
  await uncordon();
  await kubectl("delete", "--raw=/api/v1/namespaces/default/pods");
  return seconds;
}

const [own, peer]: [number[], number[]] = [[], []];
for (let round = 0; round < ROUNDS; round++) {
  own.push(await time(() => batuta("drain", machine), () => batuta("uncordon", machine)));
  peer.push(
    await time(
      () => kubectl("drain", node, "--ignore-daemonsets"),
      () => kubectl("uncordon", node),
    ),
  );
}
show("emptying a node", median(own), "s", { peer: "kubectl drain", peerValue: median(peer) });
