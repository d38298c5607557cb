// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the ports that pods and Services declare on the addresses of nodes. Talos's firewall sees no
 * traffic to the address of a pod, or to a load balancer address that no node has.
 *
 * @module
 */

import {
  type Collection,
  type ListObjects,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import {
  asText,
  asTree,
  asTrees,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import {
  occupiesNode,
  type PlacementPod,
  readPlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import type { HostPort } from "../config_risk/firewall.ts";
import { PROTOCOLS } from "../config_risk/firewall_change.ts";

/** A port of one workload or Service. Without `node` and `address`, every node has it. */
export interface DeclaredPort extends HostPort {
  /** Such as `DaemonSet ingress/nginx`. */
  readonly owner: string;
  readonly node?: string;
  readonly address?: string;
  /** Set if no program listens on the port, but its packets are forwarded to a pod. */
  readonly forwardedAs?: "nodePort" | "hostPort";
}

interface Pod extends Pick<PlacementPod, "namespace" | "node" | "labels"> {
  readonly isOnHost: boolean;
  readonly ports: readonly DeclaredPort[];
}

const LOOPBACK = /^(?:127\.|::1$)/;
const CONTROL_PLANE_POD = /^kube-(?:apiserver|controller-manager|scheduler)-/;

/** The pods that may have a port on their node. */
const PODS_WITH_PORTS: Collection<Pod> = {
  path: "/api/v1/pods",
  read: (object) => {
    const [pod, spec] = [readPlacementPod(object), asTree(object.spec)];
    const ports = portsOfPod(pod, spec).filter(({ port }) => port > 0);
    const isOnHost = Boolean(spec.hostNetwork);
    const { namespace, node, labels } = pod;
    return isLastingWorkload(pod) && (isOnHost || ports.length > 0)
      ? { namespace, node, labels, isOnHost, ports }
      : undefined;
  },
};

/** Reads the ports of all pods and Services. */
export async function readDeclaredPorts(list: ListObjects): Promise<DeclaredPort[]> {
  const pods = await readCollection(list, PODS_WITH_PORTS);
  const onHost = Map.groupBy(pods.filter(({ isOnHost }) => isOnHost), (pod) => pod.namespace);
  const services = (await list("/api/v1/services"))
    .filter((service) => !asText(valueAt(service, "metadata", "name")).startsWith("batuta-probe-"));
  return [
    ...pods.flatMap(({ ports }) => ports),
    ...services.flatMap((service) => portsOfService(service, onHost)),
  ].filter(({ port, protocol }) => port > 0 && PROTOCOLS.includes(protocol));
}

/** The ports of the control plane have their own risk check. */
function isLastingWorkload(pod: PlacementPod): boolean {
  const isControlPlane = pod.isStatic && CONTROL_PLANE_POD.test(pod.name);
  return occupiesNode(pod) && !isControlPlane && !pod.owners.includes("Job");
}

function hostPortOf(port: unknown, protocol: unknown): HostPort {
  return { port: Number(port), protocol: asText(protocol).toLowerCase() || "tcp" };
}

function portsOfPod({ workload, node }: PlacementPod, spec: Tree): DeclaredPort[] {
  const sidecars = asTrees(spec.initContainers).filter((each) => each.restartPolicy === "Always");
  return [...asTrees(spec.containers), ...sidecars]
    .flatMap((each) => asTrees(each.ports).filter((port) => !isLocal(port, each)))
    .map(({ containerPort, hostPort, protocol }) => ({
      ...hostPortOf(spec.hostNetwork ? containerPort : hostPort, protocol),
      owner: workload,
      node,
      ...!spec.hostNetwork && { forwardedAs: "hostPort" },
    }));
}

/** A health port that the kubelet probes on loopback, as Cilium's, has no client elsewhere. */
function isLocal({ name, containerPort, hostIP }: Tree, container: Tree): boolean {
  const probes = [container.livenessProbe, container.readinessProbe]
    .map((probe) => asTree(valueAt(probe, "httpGet")));
  return LOOPBACK.test(asText(hostIP)) || asText(name).startsWith("health") &&
      probes.some(({ host, port }) =>
        LOOPBACK.test(asText(host)) && [name, containerPort].includes(port)
      );
}

/** @param onHost The pods on the host network, by namespace. */
function portsOfService(
  service: Tree,
  onHost: ReadonlyMap<string, readonly Pod[]>,
): DeclaredPort[] {
  const [{ namespace, name }, spec] = [asTree(service.metadata), asTree(service.spec)];
  const selector = Object.entries(asTree(spec.selector));
  const backends = (onHost.get(asText(namespace)) ?? []).filter(({ labels }) =>
    selector.length > 0 && selector.every(([key, value]) => labels[key] === value)
  );
  const addresses = [
    spec.externalIPs,
    asTrees(valueAt(service, "status", "loadBalancer", "ingress")).map(({ ip }) => ip),
  ].flat().map(asText).filter(Boolean);
  const forwarded = { forwardedAs: "nodePort" } as const;
  return [
    hostPortOf(spec.healthCheckNodePort, "tcp"),
    ...asTrees(spec.ports).flatMap(({ protocol, port, nodePort, targetPort = port }) => [
      { ...hostPortOf(nodePort, protocol), ...forwarded },
      ...addresses.map((address) => ({ ...hostPortOf(port, protocol), ...forwarded, address })),
      ...backends.map(({ node }) => ({ ...hostPortOf(targetPort, protocol), node })),
    ]),
  ].map((port) => ({ ...port, owner: `Service ${namespace}/${name}` }));
}
