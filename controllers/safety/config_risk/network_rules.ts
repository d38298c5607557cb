// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the description of a network with the configurations of its machines. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import { findNewlyBlocked, type NeededPort, type Peer, risksOfBlocked } from "./firewall.ts";
import { restrictsNodePorts } from "./firewall_change.ts";
import type { ConfigSummary } from "./summary.ts";
import type { Risk } from "../risk_decision.ts";
import { KUBE_PROXY, type Network } from "../network/description.ts";

/** A member of the cluster. */
export interface NetworkMachine extends Peer {
  readonly config: Pick<ConfigSummary, "addons" | "firewall" | "kubePrismPort">;
}

/** Why the rules say nothing about a CNI. */
export const UNKNOWN_CNI = "no settings of Flannel, Cilium or Calico were found";

/** What is unknown about a firewall beside such a CNI. */
export const UNCHECKED_FIREWALL =
  "whether the firewall admits the CNI's traffic, and applies to NodePorts";

/** Each machine's firewall is checked against this many others. */
const MAX_PEERS = 50;

/** The ports of the running CNI, and of the Flannel that a control plane deploys. */
export function cniPortsOf(network: Network | undefined, flannelPort = 0): NeededPort[] {
  const flannel = { protocol: "udp", port: flannelPort, purpose: "Flannel" };
  return [...flannelPort === 0 ? [] : [flannel], ...network?.ports ?? []];
}

function networkRisk(change: string, loss: string, advice: string): Risk {
  return { reason: RiskReason.NetworkMisconfigured(loss), advice, isCertain: false, change };
}

/** The risk of a configuration that turns kube-proxy off. Talos does not delete its DaemonSet. */
export function findKubeProxyRisks(
  wanted: ConfigSummary,
  applied: ConfigSummary,
  network: Network | undefined,
): Risk[] {
  const cni = network?.cni || (wanted.flannelPort === undefined ? "" : "Flannel");
  const isTurnedOff = wanted.isControlPlane && applied.addons.includes(KUBE_PROXY) &&
    !wanted.addons.includes(KUBE_PROXY);
  if (!isTurnedOff || cni === "" || network?.hasKubeProxy === false) return [];
  const loss = !network?.replacesKubeProxy
    ? `${cni} does not replace it: every Service stops`
    : network.callsApiService &&
      `${cni} needs it to reach the Kubernetes API: no pod starts after a boot`;
  return !loss ? [] : [networkRisk(
    "kube-proxy off",
    `kube-proxy is turned off, but ${loss} once its DaemonSet is deleted`,
    "keep kube-proxy until the CNI replaces it, and calls the API through KubePrism",
  )];
}

function findServiceFaults(network: Network, machines: readonly NetworkMachine[]): Risk[] {
  const { cni, hasKubeProxy, replacesKubeProxy, callsApiService } = network;
  if (hasKubeProxy || machines.some(({ config }) => config.addons.includes(KUBE_PROXY))) return [];
  if (!replacesKubeProxy) {
    return [networkRisk(
      "no service proxy",
      `the cluster has no kube-proxy, and ${cni} would not replace it: nodes lose all Services, ` +
        "and NodePorts stop",
      cni === "Cilium"
        ? "set the Helm values kubeProxyReplacement=true, k8sServiceHost and k8sServicePort"
        : "turn kube-proxy on first",
    )];
  }
  return !callsApiService ? [] : [networkRisk(
    "API through the Service",
    `${cni} would call the Kubernetes API through the Service "kubernetes", which only ${cni} ` +
      "serves without kube-proxy: it cannot start after a boot",
    cni === "Cilium"
      ? "set the Helm values k8sServiceHost=localhost and k8sServicePort to KubePrism's port"
      : "point it at KubePrism",
  )];
}

function findApiFaults(
  { cni, localApiPort }: Network,
  machines: readonly NetworkMachine[],
): Risk[] {
  const deaf = machines.find(({ isControlPlane, config: { kubePrismPort, firewall } }) =>
    localApiPort !== kubePrismPort && !(isControlPlane && localApiPort === firewall.apiServerPort)
  );
  if (localApiPort === 0 || deaf === undefined) return [];
  const { kubePrismPort } = deaf.config;
  return [networkRisk(
    `API on port ${localApiPort}`,
    `${cni} would call the Kubernetes API at localhost:${localApiPort}, but KubePrism ` +
      (kubePrismPort === undefined ? "is off" : `listens on port ${kubePrismPort}`),
    "use KubePrism's port, or another endpoint",
  )];
}

function findBypass(
  { cni, servesNodePorts }: Network,
  machines: readonly NetworkMachine[],
): Risk[] {
  const firewalls = new Set(machines.map(({ config }) => config.firewall));
  const isBypassed = servesNodePorts &&
    firewalls.values().some((after) =>
      restrictsNodePorts({ before: { ...after, blocksByDefault: false, rules: [] }, after })
    );
  return !isBypassed ? [] : [networkRisk(
    "NodePorts bypass the firewall",
    `${cni} would serve NodePorts in eBPF, before the firewall: the rules that restrict them ` +
      "have no effect, and every client reaches them",
    "restrict their clients outside the nodes, or with a network policy",
  )];
}

function findFaults(network: Network, machines: readonly NetworkMachine[]): Risk[] {
  return [findServiceFaults, findApiFaults, findBypass].flatMap((find) => find(network, machines));
}

/**
 * The faults that the network of some manifests has, and the running one does not.
 *
 * @param running Absent for a cluster that has no CNI to lose.
 */
export function findNetworkRisks(
  proposed: Network,
  running: Network | undefined,
  machines: readonly NetworkMachine[],
): Risk[] {
  if (proposed.cni === "" || machines.length === 0) return [];
  const known = running?.cni ? findFaults(running, machines).map(({ change }) => change) : [];
  const hasKubeProxy = proposed.hasKubeProxy || running?.hasKubeProxy === true;
  const others = machines.slice(0, MAX_PEERS);
  const blocked = machines.flatMap((machine) => {
    const { isControlPlane, config: { firewall } } = machine;
    const place = { isControlPlane, peers: others.filter((other) => other !== machine) };
    return findNewlyBlocked(
      [firewall, { ...place, cniPorts: proposed.ports }],
      [firewall, { ...place, cniPorts: running?.ports ?? [] }],
    );
  });
  return [
    ...findFaults({ ...proposed, hasKubeProxy }, machines)
      .filter(({ change }) => !known.includes(change)),
    ...risksOfBlocked(blocked, proposed.ports.map(({ protocol, port }) => port + protocol).join()),
  ];
}
