// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the plan of a branch that changes one file of a repository with 30 clusters, from the
 * fetch to the dry runs on the machines. The changed cluster has two emulated machines.
 *
 * @module
 */

import process from "node:process";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { startPipeline } from "../gitops/site.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { median, report, sized } from "./figures.ts";

const CLUSTERS = 30;

function filesOf(at: number, [plane, ...workers]: readonly string[]): [string, string][] {
  const template = `kind: Cluster\nname: c${at}\ntalos: {version: v${TALOS_VERSION}}\n` +
    "kubernetes: {version: v1.34.1}\npatches: [{file: ../shared.yaml}, {file: own.yaml}]\n" +
    `---\nkind: ControlPlane\nmachines: [${plane}]\n---\nkind: Workers\nmachines: [${workers}]\n`;
  return [[`c${at}/template.yaml`, template], [`c${at}/own.yaml`, "machine: {nodeLabels: {a: b}}"]];
}

function uuidsOf(cluster: number): string[] {
  const prefix = `ffffffff-${String(cluster).padStart(4, "0")}-4000-8000-00000000000`;
  return Array.from({ length: 5 }, (_, at) => prefix + at);
}

await using cleanup = new AsyncDisposableStack();
const site = await startPipeline(cleanup);
const repository = cleanup.use(await createRepository());
const { remote } = cleanup.use(await serveHttps(repository));
const files = Array.from(
  { length: CLUSTERS },
  (_, at) => filesOf(at, at === 0 ? [site.plane.uuid, site.worker.uuid] : uuidsOf(at)),
);
const shared = "machine: {kubelet: {extraConfig: {maxPods: 200}}}";
await repository.commit({ ...Object.fromEntries(files.flat()), "shared.yaml": shared });
const client = createClient(GitSourceService, site.admin.channel);
const settings = { url: remote.url, ca: remote.ca, account: "ci", intervalSeconds: 3600 };
await client.add({ name: "fleet", settings, credentials: { password: GIT_PASSWORD } });
const { status } = await client.sync({ name: "fleet" });
if (status?.code !== "") throw new Error(`The source is not in sync: ${status?.message}`);
await site.settle();
await repository.git("checkout", "-b", "change");
await repository.commit({ "c0/own.yaml": "machine: {nodeLabels: {a: c}}" });
await repository.git("checkout", "main");

const runs = await Array.fromAsync({ length: sized(3, 1) }, async () => {
  const [startMs, start] = [performance.now(), process.cpuUsage()];
  const { plan } = await client.planRevision({ name: "fleet", ref: "change" });
  const { user, system } = process.cpuUsage(start);
  if (plan?.resources.length !== 1 || plan.preview?.effects.length === 0) {
    throw new Error("The plan does not show one patch with its machines");
  }
  return { wall: (performance.now() - startMs) / 1000, cpu: (user + system) / 1e6 };
});
const name = `plan of a branch with ${CLUSTERS} clusters and one changed file`;
report(name, median(runs.map(({ wall }) => wall)), "s");
report(`${name}: CPU`, median(runs.map(({ cpu }) => cpu)), "s");
