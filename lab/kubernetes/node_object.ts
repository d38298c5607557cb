// SPDX-License-Identifier: AGPL-3.0-or-later

/** A node as the Kubernetes API shows it. @module */

import { table } from "./messages.ts";
import type { NodeRecord } from "./node_table.ts";

/** How long a kubelet may be silent before its node is not ready; the upstream default. */
const NODE_GRACE_MS = 40_000;

/** The Node object. */
export function renderNode(node: NodeRecord, nowMs: number) {
  const { spec } = node;
  const isSilent = node.silentSinceMs !== undefined && nowMs - node.silentSinceMs > NODE_GRACE_MS;
  const ready = isSilent ? "Unknown" : node.isReady ? "True" : "False";
  const role = spec.isControlPlane ? { "node-role.kubernetes.io/control-plane": "" } : {};
  const taints = spec.isControlPlane
    ? { taints: [{ key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" }] }
    : {};
  return {
    kind: "Node",
    apiVersion: "v1",
    metadata: {
      name: spec.name,
      uid: node.uid,
      resourceVersion: String(node.resourceVersion),
      creationTimestamp: timestamp(node.createdMs),
      labels: {
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/hostname": spec.name,
        "kubernetes.io/os": "linux",
        ...role,
        ...spec.labels,
      },
    },
    spec: { ...(node.unschedulable ? { unschedulable: true } : {}), ...taints },
    status: {
      addresses: [
        ...spec.addresses.map((address) => ({ type: "InternalIP", address })),
        { type: "Hostname", address: spec.name },
      ],
      conditions: [{
        type: "Ready",
        status: ready,
        reason: ready === "True"
          ? "KubeletReady"
          : isSilent
          ? "NodeStatusUnknown"
          : "KubeletNotReady",
        lastHeartbeatTime: timestamp(node.silentSinceMs ?? nowMs),
        lastTransitionTime: timestamp(node.silentSinceMs ?? node.createdMs),
      }],
      nodeInfo: {
        kubeletVersion: spec.kubeletVersion,
        osImage: spec.osImage,
        operatingSystem: "linux",
        architecture: "amd64",
        kernelVersion: "6.12.0-talos",
        containerRuntimeVersion: "containerd://2.1.0",
        machineID: spec.machineId.replaceAll("-", ""),
        systemUUID: spec.machineId,
        bootID: "",
        kubeProxyVersion: "",
      },
    },
  };
}

/** The pictures of a node's static pods, with the labels that Talos gives them. */
export function renderStaticPods({ spec }: NodeRecord) {
  return (spec.staticPods ?? []).map(({ name, image, waiting }) => ({
    kind: "Pod",
    apiVersion: "v1",
    metadata: {
      name: `${name}-${spec.name}`,
      namespace: "kube-system",
      labels: { tier: "control-plane", "k8s-app": name },
      annotations: { "kubernetes.io/config.mirror": spec.machineId },
    },
    spec: { nodeName: spec.name, containers: [{ name, image }] },
    status: {
      phase: "Running",
      conditions: [{ type: "Ready", status: waiting ? "False" : "True" }],
      containerStatuses: [{
        name,
        image,
        imageID: "",
        restartCount: 0,
        ready: !waiting,
        state: waiting ? { waiting: { reason: waiting } } : { running: {} },
      }],
    },
  }));
}

/** What `kubectl get nodes` prints. */
export function renderNodeTable(
  nodes: readonly NodeRecord[],
  nowMs: number,
  resourceVersion: number,
): unknown {
  const rows = nodes.map((node) => {
    const { metadata, status } = renderNode(node, nowMs);
    const readiness = status.conditions[0]?.status === "True" ? "Ready" : "NotReady";
    const seconds = Math.floor((nowMs - node.createdMs) / 1_000);
    const cells = [
      metadata.name,
      node.unschedulable ? `${readiness},SchedulingDisabled` : readiness,
      node.spec.isControlPlane ? "control-plane" : "<none>",
      seconds < 120 ? `${seconds}s` : `${Math.floor(seconds / 60)}m`,
      node.spec.kubeletVersion,
    ];
    return { cells, metadata };
  });
  return table(["Name", "Status", "Roles", "Age", "Version"], rows, String(resourceVersion));
}

/** A time as Kubernetes writes it. */
export function timestamp(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}
