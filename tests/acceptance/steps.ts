// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps of the acceptance suite, in order. Each leaves a healthy cluster for the next. @module */

import { deepStrictEqual, match, notDeepStrictEqual, ok } from "node:assert/strict";
import { parse, stringify } from "yaml";
import {
  clusterDocuments,
  listNodes,
  ofCluster,
  stabilizationDocument,
  type StepContext,
  waitForHealthy,
  waitForMachines,
} from "./cluster.ts";
import {
  BAD_API_SERVER,
  BAD_API_SERVER_WITH_REBOOT,
  BAD_KUBELET,
  containBadPatch,
  rollOutGoodPatch,
} from "./patch_steps.ts";
import { isFree, listMachines, type Machine } from "./preflight.ts";

/** One row of the report. */
export interface Step {
  readonly name: string;
  readonly allowsDowntime?: true;
  run(context: StepContext): Promise<void>;
}

/** Creates the cluster and a kubeconfig with a token. */
export async function createCluster(context: StepContext): Promise<void> {
  const { ctl, plan, options, kubeconfig } = context;
  if (options.resume === undefined) await ctl(["apply", "-f", "-"], clusterDocuments(plan));
  if (options.stabilization !== undefined) {
    await ctl(["apply", "-f", "-"], stabilizationDocument(plan, options.stabilization));
  }
  await waitForMachines(context, 5);
  await ctl(["kubeconfig", plan.cluster, kubeconfig, "--service-account=acceptance", "--ttl=24h"]);
  await waitForHealthy(context);
}

async function applyConfigMap({ kubectl }: StepContext, name: string): Promise<void> {
  const metadata = { name, namespace: "default" };
  await kubectl(
    ["apply", "--server-side", "--validate=false", "-f", "-"],
    stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { name } }),
  );
}

async function listConfigMaps({ kubectl }: StepContext): Promise<string[]> {
  const names = await kubectl(["get", "configmaps", "-n", "default", "-o", "name"]);
  return names.match(/acceptance-[\w-]+/g) ?? [];
}

async function useKubectl(context: StepContext): Promise<void> {
  await applyConfigMap(context, "acceptance-kubectl");
  deepStrictEqual(await listConfigMaps(context), ["acceptance-kubectl"]);
  await context.kubectl(["delete", "configmap", "-n", "default", "acceptance-kubectl"]);
  deepStrictEqual(await listConfigMaps(context), []);
}

/** Compares etcd's member list, read with `talosctl`, with the expected control planes. */
async function checkEtcdMembers(context: StepContext, expected: readonly Machine[]): Promise<void> {
  await context.ctl(["talosconfig", context.plan.cluster, context.talosconfig]);
  const table = await context.talosctl(["etcd", "members", "-n", expected[0]?.uuid ?? ""]);
  const names = (await listMachines(context))
    .filter(({ uuid }) => expected.some((each) => each.uuid === uuid)).map(({ name }) => name);
  const members = table.trim().split("\n").slice(1).map((row) => row.split(/\s+/)[2]);
  deepStrictEqual(members.toSorted(), names.toSorted());
}

async function useTalosctl(context: StepContext): Promise<void> {
  const { talosctl, plan } = context;
  await checkEtcdMembers(context, plan.controlPlanes);
  const nodes = [...plan.controlPlanes, ...plan.workers].map(({ uuid }) => uuid);
  const versions = await talosctl(["version", "-n", nodes.join(",")]);
  deepStrictEqual(versions.match(/NODE:/g)?.length, nodes.length);
  match(await talosctl(["services", "-n", nodes[3] ?? ""]), /kubelet\s+Running/);
  // Without a reachable discovery service, a machine knows no other member of its cluster.
  const machines = await listMachines(context);
  const addresses = (members: readonly Machine[]): string =>
    machines.filter(({ uuid }) => members.some((each) => each.uuid === uuid))
      .map(({ address }) => address).join(",");
  await talosctl([
    ...["health", "-n", nodes[0] ?? "", "--wait-timeout", "5m"],
    `--control-plane-nodes=${addresses(plan.controlPlanes)}`,
    `--worker-nodes=${addresses(plan.workers)}`,
  ]);
}

async function backUp(context: StepContext): Promise<void> {
  await applyConfigMap(context, "acceptance-before-backup");
  await context.ctl(["cluster", "backup", context.plan.cluster]);
}

async function restore(context: StepContext): Promise<void> {
  const { ctl, kubectl, plan: { cluster } } = context;
  await kubectl(["delete", "configmap", "-n", "default", "acceptance-before-backup"]);
  await applyConfigMap(context, "acceptance-after-backup");
  await ctl(["cluster", "restore", cluster, "latest", "--confirm", cluster]);
  await waitForHealthy(context);
  deepStrictEqual(await listConfigMaps(context), ["acceptance-before-backup"]);
}

/** The certificates of one CA in the configurations that the machines run. */
async function readCas(context: StepContext, section: "machine" | "cluster"): Promise<string[]> {
  const statuses = await context.get<{ redactedcurrentmachineconfig: string }>(
    "clustermachineconfigstatuses",
    ...ofCluster(context.plan),
  );
  const certificates = statuses.map(({ spec }): string =>
    parse(spec.redactedcurrentmachineconfig.split(/^---$/m)[0] ?? "")[section].ca.crt
  );
  return [...new Set(certificates)];
}

async function rotateCa(context: StepContext, ca: "talos-ca" | "kubernetes-ca"): Promise<void> {
  const section = ca === "talos-ca" ? "machine" : "cluster";
  const before = await readCas(context, section);
  await context.ctl(["cluster", "rotate", context.plan.cluster, ca]);
  await waitForHealthy(context);
  const after = await readCas(context, section);
  ok(after.length === 1, `the machines use ${after.length} different CAs`);
  notDeepStrictEqual(after, before, "the CA has not changed");
}

async function upgradeTalos(context: StepContext): Promise<void> {
  const { cluster, talos: { to = "" } } = context.plan;
  await context.ctl(["cluster", "upgrade", cluster, "--talos", to, "--wait", timeoutOf(context)]);
  await waitForHealthy(context);
  const members = (await listMachines(context)).filter((machine) => machine.cluster === cluster);
  deepStrictEqual(members.map(({ talos }) => talos), Array(5).fill(`v${to}`));
}

async function upgradeKubernetes(context: StepContext): Promise<void> {
  const { ctl, kubectl, plan: { cluster, kubernetes: { to = "" } } } = context;
  await ctl(["cluster", "upgrade", cluster, "--kubernetes", to, "--wait", timeoutOf(context)]);
  await waitForHealthy(context);
  const kubelets = (await listNodes(context)).map(({ kubeletVersion }) => kubeletVersion);
  deepStrictEqual(kubelets, Array(5).fill(`v${to}`));
  const { gitVersion } = JSON.parse(await kubectl(["get", "--raw", "/version"]));
  ok(String(gitVersion).startsWith(`v${to}`), `the API server is at ${gitVersion}`);
}

function timeoutOf({ options }: StepContext): string {
  return `${Math.ceil(options.timeoutMs / 1000)}s`;
}

async function waitUntilFree(context: StepContext, machines: readonly Machine[]): Promise<void> {
  await context.eventually("the machines are back in maintenance mode", async () => {
    const free = new Set((await listMachines(context)).filter(isFree).map(({ uuid }) => uuid));
    deepStrictEqual(machines.filter(({ uuid }) => !free.has(uuid)).map(({ name }) => name), []);
  });
}

/** Removes a worker, then lets that machine replace the first control plane. */
async function replaceControlPlane(context: StepContext): Promise<void> {
  const { ctl, plan: { controlPlanes: [old, ...staying], workers: [, spare] } } = context;
  ok(old !== undefined && spare !== undefined);
  const timeout = ["--timeout", timeoutOf(context)];
  await ctl(["machine", "wipe", spare.uuid, "--yes", ...timeout]);
  await waitUntilFree(context, [spare]);
  await ctl(["machine", "replace", old.uuid, "--with", spare.uuid, ...timeout]);
  await waitUntilFree(context, [old]);
  await waitForHealthy(context, 4);
  await checkEtcdMembers(context, [spare, ...staying]);
}

/** Deletes the cluster, if it was created, and waits for all five machines. */
export async function deleteCluster(context: StepContext): Promise<void> {
  const { cluster, controlPlanes, workers } = context.plan;
  const clusters = await context.get("clusters");
  if (clusters.some(({ metadata }) => metadata.id === cluster)) {
    await context.ctl(["cluster", "unprotect", cluster]);
    await context.ctl(["delete", "cluster", cluster]);
  }
  await waitUntilFree(context, [...controlPlanes, ...workers]);
}

/** The steps between creation and deletion, during which the Kubernetes API is probed. */
export const STEPS: readonly Step[] = [
  { name: "kubectl", run: useKubectl },
  { name: "talosctl", run: useTalosctl },
  { name: "good-patch", run: rollOutGoodPatch },
  { name: "bad-apiserver", run: (context) => containBadPatch(context, BAD_API_SERVER) },
  {
    name: "bad-apiserver-reboot",
    run: (context) => containBadPatch(context, BAD_API_SERVER_WITH_REBOOT),
  },
  { name: "bad-kubelet", run: (context) => containBadPatch(context, BAD_KUBELET) },
  { name: "backup", run: backUp },
  { name: "restore", run: restore, allowsDowntime: true },
  { name: "rotate-talos-ca", run: (context) => rotateCa(context, "talos-ca") },
  { name: "rotate-kubernetes-ca", run: (context) => rotateCa(context, "kubernetes-ca") },
  { name: "upgrade-talos", run: upgradeTalos },
  { name: "upgrade-kubernetes", run: upgradeKubernetes },
  { name: "replace-control-plane", run: replaceControlPlane },
];
