// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pod network of an emulated cluster: a bridge on each node, a VXLAN overlay, kube-proxy and
 * the cluster's DNS. No packet is sent: each answer follows from the machines' configurations.
 *
 * @module
 */

import {
  asText,
  asTree,
  asTrees,
  readLabels,
  type Tree,
  valueAt,
} from "../../adapters/kubernetes/objects.ts";
import { clientCommand } from "../../adapters/kubernetes/probe_program.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";
import { admits } from "../network/firewall.ts";
import { lookupError, SILENT_ADDRESSES } from "../network/resolver.ts";
import type { ObjectTable } from "./objects.ts";
import { askService } from "./services.ts";

type Documents = readonly ConfigDocument[];

/** A running machine, as the pods on its node use it. */
export interface PodHost {
  readonly address: string;
  /** Absent while the kubelet does not run. */
  nodeName(): string | undefined;
  documents(): Documents;
  sandboxError(): string | undefined;
  /** The agent of the CNI is Ready, but has not loaded its data path yet. */
  isCniStarting?(): boolean;
  /** The kubelet waits for its serving certificate, so the API server cannot reach it. */
  lacksCertificate?(): boolean;
  /** Asks the registry for an image, and returns the error, if any. */
  pull(image: string): Promise<string | undefined>;
  connects(address: string, port: number): boolean;
}

/** A pod's place in the network. It ends with its machine's boot. */
export interface Sandbox {
  readonly host: PodHost;
  readonly address: string;
  readonly pod: Tree;
  /** The configuration from which the kubelet wrote its resolv.conf. */
  readonly documents: Documents;
}

const TIMED_OUT = "Connection timed out";
const [NO_ANSWER, NO_NAME] = ["Temporary failure in name resolution", "Name or service not known"];
const NO_AGENT = "Failed to create pod sandbox: failed to setup network for sandbox: " +
  "the CNI plugin cannot connect to its agent";
const FLANNEL_PORT = 4789;

/** The sandboxes of one cluster. */
export class PodNetwork {
  readonly hosts = new Set<PodHost>();
  /** By the UID of the pod. */
  readonly sandboxes = new Map<string, Sandbox>();
  /** A fault for tests: these nodes drop the traffic of their pods. */
  readonly isolated = new Set<string>();
  /** A fault for tests: the logs of the pods on these nodes are empty. */
  readonly hidesLogs = new Set<string>();
  /** A fault for tests: the CNI's agents on these nodes are Ready, but start no new pod yet. */
  readonly startingAgents = new Set<string>();
  /** A fault for tests: nothing serves Services to the host network of these nodes. */
  readonly withoutServiceProxy = new Set<string>();
  /** The configurations under which the bridge plugin has turned IP forwarding on again. */
  readonly #forwarding = new WeakSet<Documents>();
  /** Talos never updates the manifests of kube-proxy and CoreDNS. */
  #ofManifests: Documents | undefined;
  /** The configuration under which each boot has started its first pod. */
  readonly #ofBoot = new WeakMap<PodHost, Documents>();
  #count = 0;

  hostOf(pod: Tree): PodHost | undefined {
    return this.hosts.values().find((host) => host.nodeName() === valueAt(pod, "spec", "nodeName"));
  }

  /** Why a pod gets no sandbox on its node now. */
  sandboxError(pod: Tree): string | undefined {
    const host = this.hostOf(pod);
    const isStarting = host?.isCniStarting?.() || this.startingAgents.has(host?.nodeName() ?? "");
    return isStarting && !isOnHost(pod) ? NO_AGENT : host?.sandboxError();
  }

  /** Connects a pod, unless its node is down. */
  attach(uid: string, pod: Tree): Sandbox | undefined {
    const host = this.hostOf(pod);
    if (host === undefined) return undefined;
    const [documents, count] = [host.documents(), this.#count++];
    if (!isOnHost(pod)) this.#forwarding.add(documents);
    this.#ofManifests ??= documents;
    if (!this.#ofBoot.has(host)) this.#ofBoot.set(host, documents);
    const address = isOnHost(pod) ? host.address : `10.244.${count >> 7 & 255}.${2 + count % 128}`;
    return this.sandboxes.set(uid, { host, address, pod, documents }).get(uid);
  }

  /** The output of the probes' client in a pod; `undefined` for any other command. */
  exec(
    uid: string,
    command: readonly string[],
    services: readonly Tree[],
    objects?: ObjectTable,
  ): string | undefined {
    const [from, program] = [this.sandboxes.get(uid), clientCommand([], 0).slice(0, -1)];
    if (from === undefined || program.some((word, at) => word !== command[at])) return undefined;
    return command.slice(program.length + 1).map((attempt, at) => {
      const [verb, host = "", port] = attempt.split(",");
      if (verb === "log") return `${at} ok\n`;
      if (verb === "http") return `${at} ${this.#request(from, attempt, objects)}\n`;
      const error = verb === "listeners"
        ? this.#findLostListener(from)
        : verb !== "connect" && verb !== "transfer"
        ? this.#resolve(from, host)
        : (verb === "connect"
            ? this.#leaves(from) && !SILENT_ADDRESSES.test(host)
            : this.#transfers(from, host, Number(port), services))
        ? undefined
        : TIMED_OUT;
      return `${at} ${
        error === undefined || verb === "query" && error === NO_NAME ? "ok" : error
      }\n`;
    }).join("");
  }

  #request(from: Sandbox, attempt: string, objects: ObjectTable | undefined): string {
    const [, host = "", port = "", expected, ...path] = attempt.split(",");
    const [name = "", namespace = ""] = host.split(".");
    const error = this.#resolve(from, host);
    if (error !== undefined) return error;
    const reply = objects && askService(objects, { namespace, name, port, target: path.join() });
    if (reply === undefined) return "Connection refused";
    const isExpected = expected === "0" ? reply.status < 400 : String(reply.status) === expected;
    return isExpected ? "ok" : `the response has status ${reply.status}`;
  }

  /** The connection of kube-proxy outlives KubePrism's listener. */
  #findLostListener({ host, documents }: Sandbox): string | undefined {
    const port = prismPortOf(documents);
    const isUsed = port !== undefined && port === prismPortOf(this.#ofManifests ?? documents);
    return isUsed && port !== prismPortOf(host.documents())
      ? `nothing listens on localhost:${port} any more`
      : undefined;
  }

  /** Whether a pod's packets get beyond its node's bridge, or from the host network to a Service. */
  #leaves({ host, pod }: Sandbox): boolean {
    if (isOnHost(pod)) return !this.withoutServiceProxy.has(host.nodeName() ?? "");
    const documents = host.documents();
    return this.hosts.has(host) && !this.isolated.has(host.nodeName() ?? "") &&
      (!isOff(documents, "net.ipv4.ip_forward") || this.#forwarding.has(documents));
  }

  #transfers(from: Sandbox, address: string, port: number, services: readonly Tree[]): boolean {
    const service = services.map(({ spec }) => asTree(spec)).find(({ clusterIP, ports }) =>
      clusterIP === address || asTrees(ports).some(({ nodePort }) => nodePort === port)
    );
    const to = this.sandboxes.values().find((each) =>
      service === undefined
        ? each.address === address
        : Object.entries(asTree(service.selector)).every(([key, value]) =>
          readLabels(each.pod)[key] === value
        )
    );
    if (to === undefined || !this.#leaves(from) || !this.#leaves(to)) return false;
    if (service !== undefined && service.clusterIP !== address) {
      return from.host.connects(address, port);
    }
    const own = from.host.documents();
    // After a boot without KubePrism's port, kube-proxy learns of no Service.
    const prism = prismPortOf(this.#ofManifests ?? own);
    const hadPort = [own, this.#ofBoot.get(from.host) ?? own].map(prismPortOf).includes(prism);
    if (service !== undefined && prism !== undefined && !hadPort) return false;
    if (from.host === to.host) return !isOff(own, "net.bridge.bridge-nf-call-iptables");
    return admits(own, to.host.address, FLANNEL_PORT, "udp") &&
      admits(to.host.documents(), from.host.address, FLANNEL_PORT, "udp");
  }

  #resolve(from: Sandbox, name: string): string | undefined {
    const { host, pod, documents } = from;
    if (valueAt(pod, "spec", "dnsPolicy") === "Default") {
      if (servesPodDns(documents) ? !servesPodDns(host.documents()) : !this.#leaves(from)) {
        return NO_ANSWER;
      }
      if (lookupError(host.documents(), name) === undefined) return undefined;
      return lookupError(host.documents(), "any.example") === undefined ? NO_NAME : NO_ANSWER;
    }
    const original = this.#ofManifests ?? documents;
    if (!this.#leaves(from) || !hasClusterDns(documents, original)) return NO_ANSWER;
    const isLost = name === "kubernetes.default" && domainOf(documents) !== domainOf(original);
    return isLost || name.endsWith(".invalid.") ? NO_NAME : undefined;
  }
}

/** The first value at one of the paths, each of which starts with a document's kind or a section. */
function find(documents: Documents, ...paths: readonly string[]): unknown {
  return paths.flatMap((path) => {
    const keys = path.split(" ");
    return documents.map(({ kind, value }) =>
      valueAt(value, ...keys.slice(kind === keys[0] ? 1 : 0))
    );
  }).find((value) => value !== undefined);
}

function isOnHost(pod: Tree): boolean {
  return valueAt(pod, "spec", "hostNetwork") === true;
}

function isOff(documents: Documents, sysctl: string): boolean {
  return String(find(documents, `SysctlConfig params ${sysctl}`, `machine sysctls ${sysctl}`)) ===
    "0";
}

function prismPortOf(documents: Documents): unknown {
  const { enabled, port = 7445 } = asTree(find(documents, "machine features kubePrism"));
  return find(documents, "KubePrismConfig port") ?? (enabled ? port : undefined);
}

function servesPodDns(documents: Documents): boolean {
  const hostDns = asTree(find(documents, "ResolverConfig hostDNS", "machine features hostDNS"));
  return hostDns.enabled === true && hostDns.forwardKubeDNSToHost === true;
}

function domainOf(documents: Documents): unknown {
  return find(documents, "KubeNetworkConfig dnsDomain", "cluster network dnsDomain") ??
    "cluster.local";
}

/** The DNS Service has the tenth address of the service subnet. */
function hasClusterDns(documents: Documents, original: Documents): boolean {
  const servers = find(documents, "KubeletConfig clusterDNS", "machine kubelet clusterDNS");
  const [subnet] = [
    find(original, "KubeNetworkConfig serviceSubnets", "cluster network serviceSubnets"),
  ].flat();
  return !Array.isArray(servers) ||
    servers.includes((asText(subnet) || "10.96.0.0/12").replace(/0\/\d+$/, "10"));
}
