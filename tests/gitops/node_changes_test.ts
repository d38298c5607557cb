// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Changes a running worker's labels, taints and name, the Kubernetes CA, and kube-proxy.

import { deepEqual, doesNotMatch, equal, match, notEqual, ok } from "node:assert/strict";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import type { NodeRecord } from "../../lab/kubernetes/node_table.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { NodeMetadataStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { type Site, startPipeline } from "./site.ts";

const labels = { [LABEL_CLUSTER]: CLUSTER };
const ROLE = "node-role.kubernetes.io/db";
const RENAME = '{apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: db-1}';

function clusterOf({ world }: Site) {
  const [cluster] = world.clusters().values();
  ok(cluster);
  return cluster;
}

function nodeOf(site: Site): NodeRecord | undefined {
  return clusterOf(site).nodes.find(site.worker.view().hostname);
}

function patchWorker({ admin, worker }: Site, data: string): Promise<unknown> {
  const own = { ...labels, [LABEL_CLUSTER_MACHINE]: worker.uuid };
  return putResource(admin.state, ConfigPatch, { id: "node", labels: own, spec: { data } });
}

async function untilRisk({ server: { state }, until }: Site, code: string) {
  const find = () =>
    peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks.find((risk) => risk.code === code);
  await until(code, find);
  const risk = find();
  ok(risk);
  return risk;
}

/** Accepts the risks of a patch, and shows that the worker does not get the text while its drain is blocked. */
async function acceptAndDrain(
  site: Site,
  patch: string,
  codes: readonly string[],
  text: RegExp,
): Promise<void> {
  const { server: { state }, worker, until } = site;
  const name = codes.join("-").toLowerCase();
  const workload = { namespace: "shop", name, replicas: 1, minAvailable: 1 };
  clusterOf(site).pods.deploy(workload);
  await patchWorker(site, patch);
  for (const code of codes) {
    const { id } = await untilRisk(site, code);
    await putResource(site.admin.state, RiskAcknowledgement, { id, labels, spec: {} });
  }
  const disruption = () => peekResource(state, MachineDisruption, worker.uuid)?.spec;
  await until("the drain is blocked", () => disruption()?.blocker.includes(workload.name));
  doesNotMatch(worker.config ?? "", text);
  workload.minAvailable = 0;
  await until("the change is complete", () => text.test(worker.config ?? "") && !disruption());
  equal(nodeOf(site)?.unschedulable, false);
}

async function taintWorker(site: Site): Promise<void> {
  const { bootId } = nodeOf(site)?.spec ?? {};
  await acceptAndDrain(
    site,
    `machine: {nodeLabels: {${ROLE}: "", rack: a}, nodeTaints: {only: "db:NoExecute"}}`,
    ["TaintEvictsPods", "WorkloadWithoutRoom"],
    /NoExecute/,
  );
  await site.until("Talos has set its own label", () => nodeOf(site)?.metadata.labels.rack);
  equal(nodeOf(site)?.metadata.labels[ROLE], "");
  deepEqual(nodeOf(site)?.metadata.taints, [{ key: "only", value: "db", effect: "NoExecute" }]);
  equal(nodeOf(site)?.spec.bootId, bootId);
  await removeResource(site.admin.state, ConfigPatch, "node");
  await site.until(
    "the server owns nothing",
    () => listResources(site.server.state, NodeMetadataStatus).length === 0,
  );
  deepEqual([nodeOf(site)?.metadata.labels, nodeOf(site)?.metadata.taints], [{}, []]);
}

/** The drained worker uses up the disruption budget, so the control plane's reboot waits. */
async function taintWhileWaiting(site: Site): Promise<void> {
  const run = async (line: string): Promise<void> => {
    const { code, out, errors } = await site.ctl(line);
    equal(code, 0, out + errors);
  };
  const isTainted = () =>
    clusterOf(site).nodes.list().some(({ metadata }) =>
      metadata.taints.some(({ key }) => key === "batuta.altlinux.org/awaiting-drain")
    );
  await run(`machine drain ${site.worker.uuid} --yes`);
  await run(`cluster reboot ${CLUSTER} --set control-planes --yes --no-wait`);
  await site.until("a taint", isTainted);
  await run(`rollout undo ${CLUSTER}/reboot --yes --no-wait`);
  await site.until("no taint", () => !isTainted());
  await run(`machine uncordon ${site.worker.uuid}`);
}

async function refuseForAll(site: Site): Promise<void> {
  const patches = {
    HostnameNotUnique: RENAME,
    NoMatchingAddress: "machine: {kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}}",
  };
  for (const [code, data] of Object.entries(patches)) {
    const { errors } = await site.ctl(`patch create all -c ${CLUSTER} -f - --yes`, data);
    match(errors, new RegExp(code));
    await putResource(site.admin.state, ConfigPatch, { id: "all", labels, spec: { data } });
    equal((await untilRisk(site, code)).verdict, RiskVerdict.REFUSED);
    doesNotMatch(`${site.plane.config}${site.worker.config}`, /db-1\n|10\.50\./);
    await removeResource(site.admin.state, ConfigPatch, "all");
    await site.until(
      "no risk",
      () => peekResource(site.server.state, ClusterRiskStatus, CLUSTER)?.spec.risks.length === 0,
    );
  }
}

async function renameWorker(site: Site): Promise<void> {
  const { bootId } = nodeOf(site)?.spec ?? {};
  await acceptAndDrain(site, RENAME, ["NodeIdentityChanged"], /hostname: db-1/);
  equal(nodeOf(site)?.spec.name, "db-1");
  notEqual(nodeOf(site)?.spec.bootId, bootId);
}

async function disableProxy(site: Site): Promise<void> {
  const data = "cluster: {proxy: {disabled: true}}";
  const create = `patch create proxy -c ${CLUSTER} --machine ${site.plane.uuid} -f - --yes`;
  const refusal = Object.values(await site.ctl(create, data)).join();
  match(refusal, /Flannel does not replace it/);
  const { out, errors } = await site.ctl(`${create} ${/--accept-risk [\w-]+/.exec(refusal)}`, data);
  match(out + errors, /DaemonSet kube-proxy keeps running/);
  const isReported = () =>
    listResources(site.server.state, ControllerWait).some(({ spec }) =>
      spec.code === "DisabledAddonsRunning"
    );
  await site.until("it is reported", isReported);
  clusterOf(site).objects.all.delete("DaemonSet/kube-system/kube-proxy");
  await site.until("it is gone", () => !isReported());
}

async function rotateCa(site: Site): Promise<void> {
  const { pods } = clusterOf(site);
  const list = (isSystem: boolean) =>
    new Set(
      pods.list().filter(({ namespace, owner }) =>
        owner !== "Node" && isSystem === (namespace === "kube-system")
      ).map(({ uid }) => uid),
    );
  const [system, others] = [list(true), list(false)];
  const { code, out, errors } = await site.ctl(
    `cluster rotate ${CLUSTER} kubernetes-ca --yes --timeout 4m`,
  );
  equal(code, 0, out + errors);
  deepEqual([list(true).size, list(true).intersection(system).size, list(false)], [6, 0, others]);
  match(out, /started before the rotation:\n {2}shop\//);
  doesNotMatch(out, /Untested/);
}

Deno.test("the server completes the changes that Talos leaves unfinished", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startPipeline(cleanup);
  await createCluster(site.admin.state, [site.plane.uuid], [site.worker.uuid]);
  await putResource(site.server.state, ClusterMaintenance, {
    id: CLUSTER,
    spec: { controlPlaneWatch: "0s" },
  });
  const steps = {
    "a Node has a taint while its drain is due": taintWhileWaiting,
    "the server sets a role and a taint after a drain, and removes them": taintWorker,
    "one host name for all machines, and a foreign subnet, are refused": refuseForAll,
    "a CA rotation restarts the system pods, and names the others": rotateCa,
    "a renamed worker is drained and rebooted": renameWorker,
    "a disabled kube-proxy is reported until it is deleted": disableProxy,
  };
  for (const [name, step] of Object.entries(steps)) {
    await site.settle();
    if (!await t.step(name, () => step(site))) return;
  }
});
