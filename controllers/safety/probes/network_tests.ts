// SPDX-License-Identifier: AGPL-3.0-or-later

/** The tests of a node's pod network: which pod tries what. @module */

import { create } from "@bufbuild/protobuf";
import type { NetworkPod, NetworkServiceSpec } from "../../../adapters/kubernetes/network_probe.ts";
import { asText, valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { Attempt } from "../../../adapters/kubernetes/probe_program.ts";
import { classifyHost } from "../../../lib/lang/config/address.ts";
import { isAddress } from "../../../lib/lang/ip.ts";
import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import {
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { hasMirror } from "../../../talos/config/site.ts";
import { hashOf } from "./deferred.ts";
import {
  CHANGED_PEER,
  CNI_POD,
  HEALTH_CHECK,
  lacksBaseline,
  messageOf,
  NODE_PORT,
  WORKLOAD_PORT,
} from "./results.ts";
import { listRequestProbes, requestOf } from "./request_probes.ts";
import type { ProbePorts, ProbeSubject } from "./subject.ts";
import { listWorkloadPortProbes } from "./workload_ports.ts";

/** How one probe runs. Without `to` or `attempt`, the pod must only run a command. */
export interface NetworkTest {
  readonly from: NetworkPod;
  /** The pod with which it exchanges data, directly or through a Service. */
  readonly to?: NetworkPod;
  readonly through?: NetworkServiceSpec;
  readonly attempt?: Attempt;
  /** It connects to the second address of the dual-stack pod `to`. */
  readonly usesSecondFamily?: boolean;
  /** Describes a failure. */
  readonly problem: string;
  /** What else could cause the failure. Other nodes then fail the test too. */
  readonly needs?: "controlPlane" | "clusterDns" | "nodeDns" | "outside";
}

/** The mark of the objects from before the change. */
export const BASELINE_MARK = "baseline";

const MAX_PEERS = 3;

/** The probes of a machine's pod network. */
export async function listNetworkProbes(
  ports: ProbePorts,
  subject: ProbeSubject,
  signal: AbortSignal,
): Promise<Probe[]> {
  const { kubernetes } = ports;
  const { node, cluster, image, others } = subject;
  if (cluster === undefined || node.name === "") {
    return [untestedNetwork("the machine has no node")];
  }
  if (image === "") return [untestedNetwork("the configuration names no kubelet image")];
  const probe = (kind: ProbeKind, test: string, target = "", peer = ""): Probe =>
    create(ProbeSchema, { kind, test, target, peer });
  const peers = subject.peers.slice(0, MAX_PEERS).map(({ name }) => name);
  // A firewall may close the node ports of a cluster that has no use for them.
  const usesNodePorts = peers.length > 0 &&
    await kubernetes.usesNodePorts(cluster, { signal }).catch((error) =>
      Boolean(messageOf(error, signal))
    );
  const outside = findOutsideServer(subject);
  const outsideName = outside === undefined || isAddress(hostOf(outside)) ? "" : outside.hostname;
  const domain = dnsDomainOf(subject);
  return [
    probe("network", "exec"),
    probe("network", "log"),
    ...peers.map((peer) => probe("network", "pod", "", peer)),
    ...isDualStack(subject) ? peers.map((peer) => probe("network", "second-family", "", peer)) : [],
    ...peers.length === 0 && others.size > 0 ? [untestedNetwork("no other node is ready")] : [],
    probe("network", "api-service"),
    probe("network", "host-service"),
    ...outside
      ? [probe("network", "outside-address", `${outside.hostname}:${portOf(outside)}`)]
      : [],
    ...usesNodePorts ? [probe("connect", NODE_PORT, "", peers[0])] : [],
    probe("connect", "listeners"),
    ...await listWorkloadPortProbes(ports, subject, [...peers.slice(0, 1), ""], signal),
    probe("dns", "node-resolver", outsideName),
    probe("network", "new-pod"),
    ...["", ...peers].map((peer) => probe("network", "new-service", "", peer)),
    probe("dns", "api-name", `kubernetes.default.svc.${domain}.`),
    probe("dns", "api-name", "kubernetes.default"),
    probe("dns", "name", outsideName),
    probe("dns", "new-node-resolver", outsideName),
    ...listRequestProbes(subject.healthChecks, domain),
  ];
}

/** The probes of a change of the CNI, which begin with a new pod on each node that they use. */
export async function listCniProbes(
  ports: ProbePorts,
  subject: ProbeSubject,
  signal: AbortSignal,
): Promise<Probe[]> {
  const probes = await listNetworkProbes(ports, subject, signal);
  const nodes = new Set(probes.filter(lacksBaseline).map(({ peer }) => peer));
  return [
    ...nodes.values().map((peer) => create(ProbeSchema, { kind: "network", test: CNI_POD, peer })),
    ...probes,
  ];
}

/**
 * The probes of a later worker. A change can harm only the traffic between two changed nodes, and
 * this node may have workloads that the first one lacks.
 */
export async function listFollowerProbes(
  ports: ProbePorts,
  subject: ProbeSubject,
  changed: readonly string[],
  signal: AbortSignal,
): Promise<Probe[]> {
  const peers = changed.filter((name) => subject.others.get(name));
  if (subject.cluster === undefined || subject.node.name === "" || subject.image === "") return [];
  return [
    ...peers.map((peer) => create(ProbeSchema, { kind: "network", test: CHANGED_PEER, peer })),
    ...await listWorkloadPortProbes(ports, subject, peers.slice(0, 1), signal),
    ...listRequestProbes(subject.healthChecks, dnsDomainOf(subject)),
  ];
}

function dnsDomainOf({ documents }: ProbeSubject): string {
  return documents.map(({ value }) =>
    asText(value.dnsDomain ?? valueAt(value, "cluster", "network", "dnsDomain"))
  ).find(Boolean) ?? "cluster.local";
}

/** Stands for the probes that cannot run on a machine. */
export function untestedNetwork(cause: string): Probe {
  const message = `the pod network: ${cause}`;
  return create(ProbeSchema, {
    kind: "network",
    test: "new-pod",
    baseline: Result.FAILED,
    message,
  });
}

/** Stands for the probes of a node that could run no pod before its change or its reboot. */
export function unreadyNetwork(before: string): Probe {
  return { ...untestedNetwork(`the node was not ready before ${before}`), wasUnready: true };
}

function isDualStack({ documents }: ProbeSubject): boolean {
  const subnets = documents.flatMap(({ value }) =>
    [value.podSubnets ?? valueAt(value, "cluster", "network", "podSubnets") ?? []].flat()
  );
  return new Set(subnets.map((subnet) => asText(subnet).includes(":"))).size > 1;
}

/** A server that the machine uses already: the one that it joins, or else the image's registry. */
function findOutsideServer({ documents, image }: ProbeSubject): URL | undefined {
  const [registry = ""] = /^[^/]+[.:][^/]+(?=\/)/.exec(image) ?? [];
  const isDirect = !hasMirror(documents, registry) && !hasMirror(documents, "*");
  const join = documents.find(({ kind }) => kind === "SideroLinkConfig")?.value.apiUrl;
  return [asText(join), isDirect ? `https://${registry}` : ""]
    .flatMap((text) => URL.parse(text) ?? [])
    .find((url) => classifyHost(hostOf(url)) === "elsewhere");
}

function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, "");
}

function portOf({ port, protocol }: URL): string {
  return port || (protocol === "http:" ? "80" : "443");
}

/** The pod on another node. */
export function peerPod(node: string): NetworkPod {
  return { name: `peer-${hashOf(node).slice(0, 8)}`, node, earlierMark: BASELINE_MARK };
}

/** How a probe of this node runs. */
export function testOf(probe: Probe, node: string): NetworkTest {
  const { test, target, peer } = probe;
  const old = { name: "old", node, usesNodeDns: true, earlierMark: BASELINE_MARK };
  const fresh = { name: "new", node };
  switch (test) {
    case "api-name":
      return { ...lookupTest(fresh, target), attempt: { verb: "resolve-api", host: target } };
    case HEALTH_CHECK:
      // A drain may leave the Service without pods, as it may the cluster's DNS.
      return { from: fresh, needs: "clusterDns", ...requestOf(probe) };
    case "name":
      return lookupTest(fresh, target);
    case "node-resolver":
      return lookupTest(old, target);
    case "new-node-resolver":
      return lookupTest({ name: "new-dns", node, usesNodeDns: true }, target);
    case WORKLOAD_PORT:
      return { from: peer === "" ? old : peerPod(peer), problem: "" };
    case CHANGED_PEER:
    case "pod":
    case "second-family":
      return peerTest(old, peer, test === "second-family");
    case "api-service":
      return apiServiceTest(old, "a running pod");
    case "host-service":
      return apiServiceTest(hostPod(node), "a pod on the host network");
    case "outside-address":
      return outsideTest(old, target);
    case NODE_PORT: {
      const through = {
        name: "node-port",
        pod: old.name,
        type: "NodePort",
        earlierMark: BASELINE_MARK,
      } as const;
      return {
        from: peerPod(peer),
        to: old,
        through,
        problem: `a pod on ${peer} cannot reach a NodePort of this node`,
      };
    }
    case "log":
      return {
        from: old,
        attempt: { verb: "log", host: "" },
        problem: "a running pod's log is lost",
      };
    case "listeners":
      return listenerTest(node);
    case CNI_POD:
    case "new-pod":
      return { from: peer === "" ? fresh : newPeerPod(peer), problem: "a new pod runs no command" };
    case "new-service": {
      const to = peer === "" ? old : peerPod(peer);
      const through = { name: `to-${to.name}`, pod: to.name, type: "ClusterIP" } as const;
      return {
        from: fresh,
        to,
        through,
        needs: "controlPlane",
        problem: `a new pod cannot reach a pod on ${peer || "its own node"} through a new Service`,
      };
    }
    default:
      return { from: old, problem: "a running pod runs no command" };
  }
}

function peerTest(from: NetworkPod, peer: string, usesSecondFamily: boolean): NetworkTest {
  const family = usesSecondFamily ? " in the second address family" : "";
  const problem = `a running pod cannot reach a pod on ${peer}${family}`;
  return { from, to: peerPod(peer), usesSecondFamily, problem };
}

function outsideTest(from: NetworkPod, target: string): NetworkTest {
  const url = new URL(`tcp://${target}`);
  const attempt = { verb: "connect", host: hostOf(url), port: Number(url.port) } as const;
  return { from, attempt, needs: "outside", problem: `a running pod cannot reach ${target}` };
}

function apiServiceTest(from: NetworkPod, pod: string): NetworkTest {
  const problem = `${pod} cannot reach the Service "kubernetes"`;
  return { from, attempt: { verb: "connect", host: "" }, needs: "controlPlane", problem };
}

function newPeerPod(node: string): NetworkPod {
  return { name: `new-${peerPod(node).name}`, node };
}

function hostPod(node: string): NetworkPod {
  return { name: "host", node, isOnHost: true, earlierMark: BASELINE_MARK };
}

function listenerTest(node: string): NetworkTest {
  return {
    from: hostPod(node),
    attempt: { verb: "listeners", host: "/dev/shm/listeners" },
    problem: "a program on the node would lose its connection at its next start",
  };
}

function lookupTest(from: NetworkPod, name: string): NetworkTest {
  const pod = from.earlierMark ? "a running pod" : "a new pod";
  const resolvers = from.usesNodeDns ? " that uses the node's resolvers, as CoreDNS does," : "";
  return {
    from,
    // No cache can answer a name that nobody has asked for.
    attempt: name === ""
      ? { verb: "query", host: `${crypto.randomUUID()}.invalid.` }
      : { verb: "resolve", host: name },
    needs: from.usesNodeDns ? "nodeDns" : "clusterDns",
    problem: `${pod}${resolvers} cannot resolve ${name || "outside names"}`,
  };
}
