// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes API of the simulated cluster. Probe pods use the real client. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { DrainPort } from "../../../controllers/rollout/disruption/drain.ts";
import type { EvidencePorts } from "../../../controllers/safety/evidence/evidence.ts";
import type { Eviction, KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import {
  asText,
  readNode,
  readPod,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import type { NodeMetadataCalls } from "../../../adapters/kubernetes/node_metadata.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { endpointOf } from "../evidence_ports.ts";
import { probeClientOf } from "../../support/probe_client.ts";
import type { ProbePorts } from "../../../controllers/safety/probes/subject.ts";
import type { Machine } from "../world/machine.ts";
import type { PodKind } from "../world/nodes.ts";
import { deliver, type Network, NO_ANSWER } from "./network.ts";
import type { World } from "../world/world.ts";

const NO_NODE = new CodedError("notFound", "The node does not exist");
const READ_ONLY = new CodedError("unavailable", "etcdserver: an alarm is active");

/** The Kubernetes API, which the server reaches through the tunnels of the control planes. */
export function kubernetesPort(
  network: Network,
):
  & DrainPort
  & NodeMetadataCalls
  & ProbePorts["kubernetes"]
  & EvidencePorts["kubernetes"]
  & Pick<
    KubernetesApi,
    "deleteNode" | "find" | "runJob" | "getFromService" | "readPodCa" | "resyncApiService"
  > {
  const { world, oracle } = network;
  const { nodes, chance } = world;
  const reachableOf = ({ endpoints }: KubernetesTarget): Machine[] =>
    world.machines.filter(({ id, isReachable }) =>
      isReachable && endpoints.includes(endpointOf(id))
    );
  const answers = (target: KubernetesTarget): boolean =>
    reachableOf(target).some(({ components }) => components?.servesApi);
  const call =
    (kind: "read" | "write") =>
    <T>(target: KubernetesTarget, does: (sentMs: number) => T): Promise<T> =>
      deliver(network, kind, reachableOf(target).length > 0 ? 0 : 5_000, (sentMs) => {
        if (kind === "write" && !world.hasApiIn(target.cluster)) throw READ_ONLY;
        return does(sentMs);
      }, () => answers(target));
  const [read, write] = [call("read"), call("write")];
  const listPods: DrainPort["listLeavingPods"] = (target, name) =>
    read(target, () => world.findNode(name)?.listPods() ?? []);
  return {
    ...probeClientOf(world.probePods, (target) => {
      network.mayFail(0.1);
      if (!answers(target) || !world.hasApiIn(target.cluster)) throw NO_ANSWER;
    }),
    readNodeAddress: (target, name) =>
      read(target, () => world.findNode(name)?.machine.address ?? ""),
    health: (target) =>
      read(target, () => ({ isReady: true, reason: "" }))
        .catch(() => ({ isReady: false, reason: "no answer" })),
    getFromService: () => Promise.reject(new Error("no simulated health check sends a request")),
    readNodeEvidence: (target, { node }) =>
      read(target, () =>
        world.findNode(node)?.components.readNodeEvidence() ??
          { ready: "", reason: "", renewTime: "", pods: {} }),
    list: (target, path) => read(target, () => listObjects(world, target, path)),
    find: (target) => read(target, () => undefined),
    listNodes: (target) =>
      read(target, () => listObjects(world, target, "/api/v1/nodes").map(readNode)),
    listPods: (target, name = "") => listPods(target, name),
    listLeavingPods: listPods,
    runJob: (target) =>
      write(target, () => {
        if (chance.happens(0.6)) return { kind: "running" };
        return world.isJobFailing
          ? { kind: "failed", reason: "it has exited", output: "" }
          : { kind: "passed" };
      }),
    readPodCa: (target) => read(target, () => reachableOf(target)[0]?.config?.issuingCa ?? ""),
    resyncApiService: (target) => write(target, () => {}),
    readNodeMetadata: (target, name) =>
      read(target, () => {
        const labels = world.findNode(name)?.labels;
        return labels && { name, resourceVersion: "", labels, taints: [] };
      }),
    patchNodeMetadata: (target, { name, labels }) =>
      write(target, () => {
        const node = world.findNode(name);
        if (node === undefined) throw NO_NODE;
        node.labels = { ...node.labels, ...labels };
      }),
    deleteNode: (target, name) =>
      write(target, () => nodes.delete(world.findNode(name)?.machine.id ?? "")),
    setUnschedulable: (target, name, isCordoned) =>
      write(target, (sentMs) => {
        const node = world.findNode(name);
        if (node === undefined) throw NO_NODE;
        node.cordonedMs = isCordoned ? node.cordonedMs ?? world.nowMs : undefined;
        if (node.isCordoned === isCordoned) return;
        if (isCordoned) oracle.judge("cordon", node.machine, sentMs);
        else oracle.judgeUncordon(node.machine);
        node.isCordoned = isCordoned;
      }),
    evict: (target, { node: name, name: kind, uid }) =>
      write(target, (sentMs): Eviction => {
        const node = world.findNode(name);
        if (node !== undefined && uid === readPod(node.proxyObject).uid) {
          oracle.judge("restart pod", node.machine, sentMs);
          node.proxyRestarts++;
        }
        const pod = node?.pods.get(kind as PodKind);
        if (node === undefined || pod?.uid !== uid) return { kind: "evicted" };
        const isBlocked = kind === "application" ? node.isProtected : world.protectsLastReplica &&
          world.volumes.some(({ serving }) => String(serving) === node.machine.id);
        if (isBlocked) return { kind: "blocked", budget: kind, reason: "", retryAfterMs: 0 };
        oracle.judge("evict", node.machine, sentMs);
        pod.endsMs ??= world.nowMs + chance.below(6_000);
        return { kind: "evicted" };
      }),
  };
}

function listObjects(world: World, { cluster }: KubernetesTarget, path: string): Tree[] {
  const nodes = world.nodesIn(cluster);
  const [collection, nodeName] = decodeURIComponent(path).split("?fieldSelector=spec.nodeName=");
  switch (collection) {
    case "/api/v1/nodes":
      return nodes.map((node) => node.toObject());
    case "/api/v1/pods":
      return nodes.flatMap((
        node,
      ) => [...node.listPodObjects(), ...node.listPendingObjects(), node.proxyObject])
        .filter((pod) =>
          nodeName === undefined || asText(valueAt(pod, "spec", "nodeName")) === nodeName
        );
    case "/apis/apps/v1/replicasets": {
      // An evicted pod returns only with its node, so each workload wants the pods that it has.
      const pods = nodes.flatMap((node) => node.listPods()).filter((pod) => !pod.isTerminating);
      return [...Map.groupBy(pods, ({ name }) => name)].map(([name, { length }]) => ({
        metadata: { namespace: "default", name },
        spec: { replicas: length },
      }));
    }
    case "/api/v1/namespaces/default/pods":
      return nodes.flatMap((node) => [...node.listPodObjects(), ...node.listPendingObjects()]);
    case "/apis/longhorn.io/v1beta2/volumes":
      return world.volumes.map((volume) => volume.toObject());
    case "/apis/longhorn.io/v1beta2/replicas":
      return world.volumes.flatMap((volume) =>
        volume.listReplicas((id) => world.machine(id).nodeName)
      );
    default:
      return world.objects.get(collection ?? "") ?? [];
  }
}
