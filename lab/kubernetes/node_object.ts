// SPDX-License-Identifier: AGPL-3.0-or-later

/** A node as the Kubernetes API shows it. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { table } from "./messages.ts";
import type { NodeRecord, StaticPod } from "./node_table.ts";

/** The kubelet's default limit. */
const CAPACITY = { pods: "110" };

const NO_NETWORK = "container runtime network not ready: NetworkReady=false " +
  "reason:NetworkPluginNotReady message:Network plugin returns error: cni plugin not initialized";

/** The Node object. */
export function renderNode(node: NodeRecord, nowMs: number) {
  const { spec, annotations = {} } = node;
  const isSilent = node.isUnknown === true;
  const ready = isSilent ? "Unknown" : node.isReady ? "True" : "False";
  const role = spec.isControlPlane ? { "node-role.kubernetes.io/control-plane": "" } : {};
  const taints = [
    ...Object.keys(role).map((key) => ({ key, effect: "NoSchedule" })),
    ...node.metadata.taints,
  ];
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
        ...node.metadata.labels,
      },
      ...Object.keys(annotations).length > 0 && { annotations },
    },
    spec: {
      ...(node.unschedulable ? { unschedulable: true } : {}),
      ...taints.length > 0 && { taints },
    },
    status: {
      capacity: CAPACITY,
      allocatable: CAPACITY,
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
        ...ready === "False" && { message: NO_NETWORK },
        lastHeartbeatTime: timestamp(node.silentSinceMs ?? nowMs),
        lastTransitionTime: timestamp(node.transitionMs ?? node.createdMs),
      }, ...(spec.pressure ?? []).map((type) => ({ type, status: "True" }))],
      nodeInfo: {
        kubeletVersion: spec.kubeletVersion,
        osImage: spec.osImage,
        operatingSystem: "linux",
        architecture: "amd64",
        kernelVersion: "6.12.0-talos",
        containerRuntimeVersion: "containerd://2.1.0",
        machineID: spec.machineId.replaceAll("-", ""),
        systemUUID: spec.machineId,
        bootID: spec.bootId ?? "",
        kubeProxyVersion: "",
      },
    },
  };
}

/** The Lease that a node's kubelet renews every `intervalMs` for as long as it reaches the API. */
export function renderLease(node: NodeRecord, nowMs: number, intervalMs: number) {
  const { spec: { name }, silentSinceMs = nowMs } = node;
  const renewedMs = silentSinceMs - silentSinceMs % intervalMs;
  return {
    kind: "Lease",
    apiVersion: "coordination.k8s.io/v1",
    metadata: { name, namespace: "kube-node-lease" },
    spec: {
      holderIdentity: name,
      leaseDurationSeconds: 40,
      renewTime: new Date(renewedMs).toISOString().replace("Z", "000Z"),
    },
  };
}

/** The mirror pods of a node's static pods, with the labels that Talos gives them. */
export function renderStaticPods({ spec, isUnknown }: NodeRecord) {
  return (spec.staticPods ?? []).map((pod) => ({
    kind: "Pod",
    apiVersion: "v1",
    metadata: {
      name: `${pod.name}-${spec.name}`,
      namespace: "kube-system",
      uid: pod.uid,
      labels: { tier: "control-plane", "k8s-app": pod.name },
      annotations: {
        ...pod.annotations,
        "kubernetes.io/config.mirror": spec.machineId,
        "kubernetes.io/config.seen": new Date(pod.createdMs).toISOString(),
      },
    },
    spec: { nodeName: spec.name, containers: [{ name: pod.name, image: pod.image }] },
    status: renderPodStatus(isUnknown ? { ...pod, isReady: false } : pod),
  }));
}

/** The status of a static pod, as the kubelet reports it. */
export function renderPodStatus(pod: StaticPod): JsonObject {
  const { name, image, waiting, isReady, restarts, createdMs, startedMs = createdMs } = pod;
  const containerID = `containerd://${containerIdOf(pod)}`;
  const exited = { terminated: { exitCode: 1, reason: "Error", containerID } };
  return {
    phase: isPending(pod) ? "Pending" : "Running",
    startTime: timestamp(createdMs),
    conditions: [{ type: "Ready", status: isReady ? "True" : "False" }],
    containerStatuses: [{
      name,
      image,
      imageID: "",
      restartCount: restarts,
      ready: isReady,
      state: waiting === ""
        ? { running: { startedAt: timestamp(startedMs) } }
        : { waiting: { reason: waiting } },
      lastState: restarts > 0 || waiting === "CrashLoopBackOff" ? exited : {},
    }],
  };
}

/** The ID of a pod's container. It stays the same through restarts, unlike a real one. */
export function containerIdOf({ uid }: StaticPod): string {
  return uid.replaceAll("-", "").repeat(2);
}

/** Whether the container of a pod has never started. */
export function isPending({ waiting }: StaticPod): boolean {
  return waiting !== "" && waiting !== "CrashLoopBackOff";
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

/** Formats a time like Kubernetes: RFC 3339 without fractional seconds. */
export function timestamp(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}
