// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources of the test cluster, and the checks of its health that several steps share. @module */

import { deepStrictEqual, ok } from "node:assert/strict";
import { stringify } from "yaml";
import type { Applications } from "../support/applications/deployment.ts";
import type { Clients } from "./clients.ts";
import type { Options } from "./options.ts";
import { isFree, listMachines, type Machine, membersOf, type TestPlan } from "./preflight.ts";

/** The argument of every step. */
export interface StepContext extends Clients {
  readonly plan: TestPlan;
  readonly options: Options;
  readonly signal: AbortSignal;
  /** They run from the step "application" until the cluster is deleted. */
  applications?: Applications | undefined;
}

/** The machine sets of the test cluster. */
export type MachineSet = "control-planes" | "workers";

/** The parts of a Kubernetes Node that the steps look at. */
export interface KubernetesNode {
  readonly name: string;
  readonly isReady: boolean;
  readonly isCordoned: boolean;
  readonly kubeletVersion: string;
}

interface NodeObject {
  readonly metadata: { readonly name: string };
  readonly spec?: { readonly unschedulable?: boolean };
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly nodeInfo: { readonly kubeletVersion: string };
  };
}

const LABEL = "omni.sidero.dev";

function document(type: string, id: string, labels: object, spec: object): string {
  const metadata = { namespace: "default", type: `${type}.${LABEL}`, id, labels };
  return `---\n${stringify({ metadata, spec })}`;
}

/** A ConfigPatch for the cluster, or for one of its machine sets. */
export function patchDocument(plan: TestPlan, id: string, data: string, set?: MachineSet): string {
  const labels = {
    [`${LABEL}/cluster`]: plan.cluster,
    ...(set === undefined ? {} : { [`${LABEL}/machine-set`]: `${plan.cluster}-${set}` }),
  };
  return document("ConfigPatches", id, labels, { data });
}

function setDocuments(
  { cluster }: TestPlan,
  set: MachineSet,
  machines: readonly Machine[],
): string {
  const id = `${cluster}-${set}`;
  const role = set === "workers" ? "worker" : "controlplane";
  const labels = { [`${LABEL}/cluster`]: cluster, [`${LABEL}/role-${role}`]: "" };
  const nodeLabels = { ...labels, [`${LABEL}/machine-set`]: id };
  // No update strategy: the default must be safe.
  return document("MachineSets", id, labels, {}) +
    machines.map(({ uuid }) => document("MachineSetNodes", uuid, nodeLabels, {})).join("");
}

/** All resources of the cluster; the site's patches come before the machines that need them. */
function clusterDocuments(plan: TestPlan): string {
  const spec = {
    talosversion: plan.talos.from,
    kubernetesversion: plan.kubernetes.from,
    features: { diskencryption: plan.diskEncryption },
  };
  return [
    document("Clusters", plan.cluster, {}, spec),
    ...plan.sitePatches.map((data, index) =>
      patchDocument(plan, `${100 + index}-${plan.cluster}-site`, data)
    ),
    ...plan.controlPlanePatches.map((data, index) =>
      patchDocument(plan, `${200 + index}-${plan.cluster}-site`, data, "control-planes")
    ),
    setDocuments(plan, "control-planes", plan.controlPlanes),
    plan.workers.length > 0 ? setDocuments(plan, "workers", plan.workers) : "",
  ].join("");
}

/** Sets the time for which a changed machine must stay healthy. */
function stabilizationDocument({ cluster }: TestPlan, period: string): string {
  const type = "ClusterMaintenances.batuta.altlinux.org";
  return stringify({
    metadata: { namespace: "default", type, id: cluster },
    spec: { controlplanewatch: period },
  });
}

/** The arguments of `ctl get` that select the test cluster's resources. */
export function ofCluster({ cluster }: TestPlan): string[] {
  return ["-l", `${LABEL}/cluster=${cluster}`];
}

/** Lists the nodes with `kubectl`. */
export async function listNodes({ kubectl }: StepContext): Promise<KubernetesNode[]> {
  const items: NodeObject[] = JSON.parse(await kubectl(["get", "nodes", "-o", "json"])).items;
  return items.map(({ metadata, spec, status }) => ({
    name: metadata.name,
    isReady: status.conditions?.some((each) => each.type === "Ready" && each.status === "True") ??
      false,
    isCordoned: spec?.unschedulable === true,
    kubeletVersion: status.nodeInfo.kubeletVersion,
  }));
}

/** Waits until the server reports `count` machines, all ready and with their desired configuration. */
async function waitForMachines(context: StepContext, count: number): Promise<void> {
  await context.eventually(`${count} machines are ready and up to date`, async () => {
    const statuses = await context.get<{ ready: boolean; configuptodate: boolean }>(
      "clustermachinestatuses",
      ...ofCluster(context.plan),
    );
    const pending = statuses.filter(({ spec }) => !spec.ready || !spec.configuptodate);
    ok(pending.length === 0, `pending: ${pending.map(({ metadata }) => metadata.id).join(", ")}`);
    ok(statuses.length === count, `the cluster has ${statuses.length} machines`);
  });
  await context.eventually(
    "the cluster is ready",
    () => context.ctl(["cluster", "status", context.plan.cluster, "--timeout", "1m"]),
  );
}

/** Waits until both the server and Kubernetes report `count` healthy, schedulable machines. */
export async function waitForHealthy(
  context: StepContext,
  count = membersOf(context.plan).length,
): Promise<void> {
  await waitForMachines(context, count);
  await context.eventually(`${count} nodes are Ready`, async () => {
    const nodes = await listNodes(context);
    deepStrictEqual(nodes.filter(({ isReady, isCordoned }) => !isReady || isCordoned), []);
    ok(nodes.length === count, `Kubernetes has ${nodes.length} nodes`);
  });
}

/** The IDs of the machines whose applied configuration contains a text. */
export async function machinesRunning(context: StepContext, text: string): Promise<string[]> {
  const statuses = await context.get<{ redactedcurrentmachineconfig: string }>(
    "clustermachineconfigstatuses",
    ...ofCluster(context.plan),
  );
  return statuses.filter(({ spec }) => spec.redactedcurrentmachineconfig.includes(text))
    .map(({ metadata }) => metadata.id);
}

/** The limit for each wait, as a duration for `batuta ctl`. */
export function timeoutOf({ options }: StepContext): string {
  return `${Math.ceil(options.timeoutMs / 1000)}s`;
}

/** Creates the cluster and a kubeconfig with a token. */
export async function createCluster(context: StepContext): Promise<void> {
  const { ctl, plan, options, kubeconfig } = context;
  if (options.resume !== plan.cluster) await ctl(["apply", "-f", "-"], clusterDocuments(plan));
  if (options.stabilization !== undefined) {
    await ctl(["apply", "-f", "-"], stabilizationDocument(plan, options.stabilization));
  }
  await waitForMachines(context, membersOf(plan).length);
  await ctl([
    "kubeconfig",
    plan.cluster,
    kubeconfig,
    "--service-account=acceptance",
    "--groups=system:masters",
    "--ttl=24h",
  ]);
  await waitForHealthy(context);
}

/** Waits until the machines are reset, connected and in no cluster. */
export async function waitUntilFree(
  context: StepContext,
  machines: readonly Machine[],
): Promise<void> {
  await context.eventually("the machines are back in maintenance mode", async () => {
    const free = new Set((await listMachines(context)).filter(isFree).map(({ uuid }) => uuid));
    deepStrictEqual(machines.map(({ uuid }) => uuid).filter((uuid) => !free.has(uuid)), []);
  });
}

/** Deletes the cluster, if it was created, and waits for all its machines. */
export async function deleteCluster(context: StepContext): Promise<void> {
  const { cluster } = context.plan;
  const clusters = await context.get("clusters");
  if (clusters.some(({ metadata }) => metadata.id === cluster)) {
    await context.ctl(["cluster", "set", cluster, "--deletion-protection", "off"]);
    await context.ctl(["delete", "cluster", cluster, "--yes"]);
  }
  await waitUntilFree(context, membersOf(context.plan));
}

/** Writes a ConfigMap that shows later whether the cluster has kept its data. */
export async function applyConfigMap({ kubectl }: StepContext, name: string): Promise<void> {
  const metadata = { name, namespace: "default" };
  await kubectl(
    ["apply", "--server-side", "--validate=false", "-f", "-"],
    stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { name } }),
  );
}

/** The names of the ConfigMaps that the steps have written. */
export async function listConfigMaps({ kubectl }: StepContext): Promise<string[]> {
  const names = await kubectl(["get", "configmaps", "-n", "default", "-o", "name"]);
  return names.match(/acceptance-[\w-]+/g) ?? [];
}
