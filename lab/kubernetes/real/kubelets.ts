// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Acts as the kubelet of every emulated machine toward a real API server: registers the Nodes,
 * renews their Leases, and reports the status of their pods.
 *
 * It stops for a machine whose kubelet is down, so the real controllers mark that Node as not
 * ready.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";
import {
  asText,
  asTree,
  asTrees,
  isProbePod,
  readNode,
  readPod,
} from "../../../adapters/kubernetes/objects.ts";
import type { Tree } from "../../machine_config.ts";
import { renderLease, renderNode, renderStaticPods, timestamp } from "../node_object.ts";
import type { NodeRecord, NodeTable } from "../node_table.ts";
import type { PodNetwork } from "../pod_network.ts";
import type { AdminClient } from "./admin_client.ts";
import { type Containers, containersOf } from "./container.ts";
import { applyToRealNode } from "./node_apply.ts";

/** The dependencies of the emulated kubelets. */
export interface Kubelets {
  readonly client: AdminClient;
  readonly nodes: NodeTable;
  /** Only probe pods get an address in it, so that the API server dials no made-up one. */
  readonly network?: PodNetwork | undefined;
  /** Kept in sync with the running containers. */
  readonly containers: Containers;
  /** The port of the kubelet API. */
  readonly port: number;
  readonly log: Logger;
}

const SYNC_EVERY_MS = 500;

const LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

/** The upstream default. */
const HEARTBEAT_MS = 10_000;

/** The node specs that were already reported. A changed status is a new spec object. */
const REPORTED = new WeakSet<NodeRecord["spec"]>();

const CAPACITY = { cpu: "4", memory: "8Gi", pods: "110", "ephemeral-storage": "40Gi" };

/** Runs the sync loop until the signal aborts. Never rejects. */
export async function runKubelets(kubelets: Kubelets, signal: AbortSignal): Promise<void> {
  const reportedMs = new Map<string, number>();
  while (!signal.aborted) {
    try {
      await syncNodes(kubelets, reportedMs);
      await syncPods(kubelets);
    } catch (error) {
      kubelets.log.warn("emulated kubelets cannot report", { error });
    }
    await systemClock.sleep(SYNC_EVERY_MS, signal);
  }
}

async function syncNodes(kubelets: Kubelets, reportedMs: Map<string, number>): Promise<void> {
  const { client, nodes } = kubelets;
  const stored = new Map(
    (await client.list("/api/v1/nodes")).map((object) => ({ ...readNode(object), object })).map((
      node,
    ) => [node.name, node]),
  );
  for (const node of nodes.list()) {
    const { name } = node.spec;
    const seen = stored.get(name);
    // A kubelet registers only once, so a deleted Node is not recreated until the next boot.
    if (seen === undefined && reportedMs.delete(node.uid)) {
      nodes.remove(name);
      continue;
    }
    if (seen !== undefined && seen.isUnschedulable !== node.unschedulable) {
      nodes.edit(name, { unschedulable: seen.isUnschedulable });
    }
    const isDue = Date.now() - (reportedMs.get(node.uid) ?? 0) > HEARTBEAT_MS;
    const isKnown = REPORTED.has(node.spec) && seen?.isReady === node.isReady;
    if (node.silentSinceMs !== undefined) continue;
    await client.apply(`${LEASES}/${name}`, renderLease(node, Date.now(), SYNC_EVERY_MS));
    const { labels, taints = [], isControlPlane } = node.spec;
    if (seen) await applyToRealNode(client, seen.object, { labels, taints }, isControlPlane);
    if (!isDue && isKnown) continue;
    await reportNode(kubelets, node);
    REPORTED.add(node.spec);
    reportedMs.set(node.uid, Date.now());
  }
}

/** Control planes get no taint, so that pods run in a cluster of one machine. */
async function reportNode({ client, port }: Kubelets, node: NodeRecord): Promise<void> {
  const ofKubelet = { ...node, metadata: { labels: {}, taints: [] } };
  const { kind, apiVersion, metadata: { name, labels }, status } = renderNode(
    ofKubelet,
    Date.now(),
  );
  await client.apply(`/api/v1/nodes/${name}`, { kind, apiVersion, metadata: { name, labels } });
  await client.apply(`/api/v1/nodes/${name}/status`, {
    kind,
    apiVersion,
    status: {
      ...status,
      addresses: [...status.addresses, { type: "InternalDNS", address: "localhost" }],
      daemonEndpoints: { kubeletEndpoint: { Port: port } },
      capacity: CAPACITY,
      allocatable: CAPACITY,
    },
  });
  for (const { status, metadata: { uid: _, ...metadata }, ...pod } of renderStaticPods(node)) {
    const path = `/api/v1/namespaces/kube-system/pods/${metadata.name}`;
    await client.apply(path, { ...pod, metadata });
    await client.apply(`${path}/status`, { kind: "Pod", apiVersion, status });
  }
}

async function syncPods({ client, nodes, containers, network }: Kubelets): Promise<void> {
  const running = new Set<string>();
  const objects = await client.list("/api/v1/pods");
  const uids = new Set(objects.map((object) => readPod(object).uid));
  for (const uid of network?.sandboxes.keys() ?? []) {
    if (!uids.has(uid)) network?.sandboxes.delete(uid);
  }
  for (const object of objects) {
    const pod = readPod(object);
    const node = nodes.find(pod.node);
    if (node === undefined || node.silentSinceMs !== undefined) continue;
    const path = `/api/v1/namespaces/${pod.namespace}/pods/${pod.name}`;
    if (pod.isTerminating) {
      await client.remove(path, pod.uid);
      continue;
    }
    const key = `${pod.namespace}/${pod.name}`;
    running.add(key);
    const sandbox = isProbePod(pod)
      ? network?.sandboxes.get(pod.uid) ?? network?.attach(pod.uid, object)
      : undefined;
    // A probe pod does not survive a reboot.
    if (sandbox !== undefined && !network?.hosts.has(sandbox.host)) {
      await client.remove(path, pod.uid);
      continue;
    }
    const probe = async (command: readonly string[]) =>
      network?.exec(pod.uid, command, await client.list("/api/v1/services"));
    containers.set(key, containersOf(object).map((each) => sandbox ? { ...each, probe } : each));
    const isReady = asTrees(asTree(object.status).conditions)
      .some(({ type, status }) => type === "Ready" && status === "True");
    if (isReady || pod.isStatic || pod.phase === "Succeeded" || pod.phase === "Failed") continue;
    // A Job's pod completes immediately. Otherwise Helm would wait forever for chart hooks.
    const status = {
      ...statusOf(asTree(object.spec), pod.owners.includes("Job")),
      podIP: sandbox?.address,
    };
    await client.apply(`${path}/status`, { kind: "Pod", apiVersion: "v1", status });
  }
  for (const key of containers.keys()) if (!running.has(key)) containers.delete(key);
}

function statusOf(spec: Tree, isDone: boolean): Tree {
  const startedAt = timestamp(Date.now());
  const terminated = { exitCode: 0, reason: "Completed", startedAt, finishedAt: startedAt };
  const statuses = (containers: unknown, hasEnded: boolean): Tree[] =>
    asTrees(containers).map(({ name, image }) => ({
      name,
      image,
      imageID: "",
      containerID: `lab://${asText(name)}`,
      ready: !isDone,
      started: !hasEnded,
      restartCount: 0,
      state: hasEnded ? { terminated } : { running: { startedAt } },
    }));
  return {
    phase: isDone ? "Succeeded" : "Running",
    startTime: startedAt,
    conditions: ["Initialized", "ContainersReady", "Ready"].map((type) => ({
      type,
      status: isDone && type !== "Initialized" ? "False" : "True",
      lastTransitionTime: startedAt,
    })),
    initContainerStatuses: statuses(spec.initContainers, true),
    containerStatuses: statuses(spec.containers, isDone),
  };
}
