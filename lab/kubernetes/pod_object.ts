// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders emulated pods as Pod objects, as the Table that kubectl prints, and as events. @module */

import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { timestamp } from "./node_object.ts";
import type { Page } from "./paging.ts";
import type { PodRecord } from "./pod_table.ts";

/** The last two columns of the real table are left out. Priority 1 needs `-o wide`. */
const COLUMNS = ["Name", "Ready", "Status", "Restarts", "Age", "IP", "Node"]
  .map((name, at) => ({ name, type: "string", priority: at < 5 ? 0 : 1 }));

const UNSCHEDULABLE = { type: "PodScheduled", status: "False", reason: "Unschedulable" };

/** Renders a pod. */
export function renderPod(pod: PodRecord) {
  const { namespace, name, uid, node, owner, workload, createdMs, endsSinceMs, containers } = pod;
  const failure = { terminated: { exitCode: 1, reason: "Error" } };
  const statuses = containers.map(({ name, image, waiting, restarts }) => ({
    name,
    image,
    ready: waiting === "",
    restartCount: restarts,
    state: waiting === ""
      ? { running: { startedAt: timestamp(createdMs) } }
      : { waiting: { reason: waiting } },
    lastState: restarts > 0 ? failure : {},
  }));
  return {
    metadata: {
      name,
      namespace,
      uid,
      creationTimestamp: timestamp(createdMs),
      ...(owner === "Node" ? { annotations: { "kubernetes.io/config.mirror": uid } } : {}),
      ...(endsSinceMs === undefined
        ? {}
        : { deletionTimestamp: new Date(endsSinceMs).toISOString() }),
      ...workload &&
        { labels: { app: workload, ...workload === "coredns" && { "k8s-app": "kube-dns" } } },
      ownerReferences: [{
        kind: owner,
        name: owner === "Node" ? node : workload ?? name.replace(`-${node}`, ""),
        ...workload && { uid: `${namespace}-${workload}` },
        controller: true,
      }],
    },
    spec: {
      ...node !== "" && { nodeName: node },
      containers: containers.map(({ name, image }) => ({ name, image })),
      tolerations: owner !== "ReplicaSet"
        ? [{ operator: "Exists" }]
        : pod.onControlPlanes
        ? [{ key: "node-role.kubernetes.io/control-plane", operator: "Exists" }]
        : [],
    },
    status: node === "" ? { phase: "Pending", conditions: [UNSCHEDULABLE] } : {
      phase: "Running",
      conditions: [{
        type: "Ready",
        status: statuses.every(({ ready }) => ready) ? "True" : "False",
      }],
      containerStatuses: statuses,
    },
  };
}

/** Renders a page of pods as a Table. */
export function renderPodTable(page: Page<ReturnType<typeof renderPod>>, nowMs: number): Tree {
  const apiVersion = "meta.k8s.io/v1";
  const rows = page.items.map(({ metadata, spec, status: { phase, containerStatuses = [] } }) => {
    const waiting = containerStatuses.find(({ ready }) => !ready)?.state.waiting?.reason;
    const seconds = Math.floor((nowMs - Date.parse(metadata.creationTimestamp)) / 1_000);
    const cells = [
      metadata.name,
      `${containerStatuses.filter(({ ready }) => ready).length}/${spec.containers.length}`,
      metadata.deletionTimestamp ? "Terminating" : waiting ?? phase,
      String(containerStatuses.reduce((sum, { restartCount }) => sum + restartCount, 0)),
      seconds < 120 ? `${seconds}s` : `${Math.floor(seconds / 60)}m`,
      "<none>",
      spec.nodeName ?? "<none>",
    ];
    return { cells, object: { kind: "PartialObjectMetadata", apiVersion, metadata } };
  });
  return { kind: "Table", apiVersion, metadata: page.metadata, columnDefinitions: COLUMNS, rows };
}

/** The events that the scheduler and the kubelet would have written for a pod's current state. */
export function renderPodEvents(pod: PodRecord, nowMs: number): Tree[] {
  const { namespace, name, uid, node, createdMs } = pod;
  const event = (id: string, type: string, reason: string, message: string): Tree => ({
    metadata: { namespace, name: `${name}.${id}`, uid: `${uid}-${id}` },
    involvedObject: { kind: "Pod", namespace, name, uid },
    type,
    reason,
    message,
    source: node === "" ? { component: "default-scheduler" } : { component: "kubelet", host: node },
    count: 1,
    // A warning is repeated for as long as it holds.
    lastTimestamp: timestamp(type === "Warning" ? nowMs : createdMs),
  });
  if (node === "") return [event("0", "Warning", "FailedScheduling", "no nodes are available")];
  return pod.containers.map(({ name: container, waiting }) =>
    waiting === ""
      ? event(container, "Normal", "Started", `Started container ${container}`)
      : waiting === "CrashLoopBackOff"
      ? event(container, "Warning", "BackOff", `Back-off restarting failed container ${container}`)
      : event(container, "Warning", "Failed", `Error: ${waiting}`)
  );
}
