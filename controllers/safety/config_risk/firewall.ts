// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds ingress rules that close a port between the machines of a cluster, or to the server. Try
 * mode does not see them, because Talos admits established connections.
 *
 * @module
 */

import { SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { subnetContains } from "../../../lib/lang/ip.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { pickList, pickText } from "../../../talos/config/validate/checks.ts";
import type { Risk } from "../risk_decision.ts";
import { type Documents, valueOf } from "./fields.ts";

const APID_PORT = 50000;

/** A port of a machine's own addresses. */
export interface HostPort {
  /** In lower case. */
  readonly protocol: string;
  readonly port: number;
}

/** A NetworkRuleConfig. */
export interface Rule {
  readonly protocol: string;
  readonly ports: readonly (readonly number[])[];
  readonly subnets: readonly string[];
  readonly exceptions: readonly string[];
}

/** The ingress firewall of a machine, and the settings that decide which ports it needs. */
export interface Firewall {
  readonly blocksByDefault: boolean;
  readonly rules: readonly Rule[];
  readonly hasKubeSpan: boolean;
  /** Talos trusts the interface `siderolink`, but not `siderolinktun`, which this tunnel uses. */
  readonly hasGrpcTunnel: boolean;
  readonly apiServerPort: number;
}

/** Another machine of the cluster. */
export interface Peer {
  readonly isControlPlane: boolean;
  readonly addresses: readonly string[];
}

/** A machine's place in its cluster. */
export interface Topology {
  readonly isControlPlane: boolean;
  readonly peers: readonly Peer[];
  /** The ports that the CNI needs, as far as they are known. */
  readonly cniPorts: readonly NeededPort[];
}

/** A port that other machines call. Its protocol may be one without ports, and no rule admits that. */
export interface NeededPort extends HostPort {
  readonly purpose: string;
  readonly isHealthCheck?: boolean;
}

interface Need extends NeededPort {
  readonly from: readonly Peer[];
}

/** A needed port, such as `8472/udp (Flannel)`, and a machine that cannot reach it. */
export interface BlockedPort {
  readonly port: string;
  readonly peer: Peer;
  readonly isHealthCheck: boolean;
}

/** Reads the firewall of a configuration. */
export function firewallOf(documents: Documents): Firewall {
  const rules = documents.filter(({ kind }) => kind === "NetworkRuleConfig").map(({ value }) => {
    const ingress = (field: string) =>
      pickList(value, "ingress").map((entry) => pickText(entry, field)).filter(Boolean);
    return {
      protocol: pickText(value, "portSelector.protocol"),
      ports: pickList(value, "portSelector.ports").map((range) =>
        `${range}`.split("-").map(Number)
      ),
      subnets: ingress("subnet"),
      exceptions: ingress("except"),
    };
  });
  return {
    blocksByDefault: valueOf(documents, "NetworkDefaultActionConfig", "ingress") === "block",
    rules,
    hasKubeSpan: valueOf(documents, "KubeSpanConfig", "enabled") === true,
    hasGrpcTunnel: /[?&]grpc_tunnel=(?:true|y)(?:&|$)/.test(
      String(valueOf(documents, "SideroLinkConfig", "apiUrl")),
    ),
    apiServerPort: Number(
      valueOf(documents, "KubeAPIServerConfig", "apiPort") ?? 0,
    ) || 6443,
  };
}

/** Whether a firewall can block anything. */
export function isFiltering({ blocksByDefault, rules }: Firewall): boolean {
  return blocksByDefault || rules.length > 0;
}

function needsOf(firewall: Firewall, { isControlPlane, peers, cniPorts }: Topology): Need[] {
  // Talos trusts the KubeSpan interface, which carries all other traffic between the machines.
  if (firewall.hasKubeSpan) {
    return [{ purpose: "KubeSpan", protocol: "udp", port: 51820, from: peers }];
  }
  const tcp = (purpose: string, port: number, from: readonly Peer[]): Need => ({
    purpose,
    protocol: "tcp",
    port,
    from,
  });
  const controlPlanes = peers.filter((peer) => peer.isControlPlane);
  return [
    ...isControlPlane
      ? [
        tcp("etcd", 2379, controlPlanes),
        tcp("etcd", 2380, controlPlanes),
        tcp("kube-apiserver", firewall.apiServerPort, peers),
        tcp("trustd", 50001, peers.filter((peer) => !peer.isControlPlane)),
      ]
      : [],
    tcp("kubelet", 10250, controlPlanes),
    tcp("apid", APID_PORT, controlPlanes),
    ...cniPorts.map((port) => ({ ...port, from: peers })),
  ];
}

/** The rules that select a port. */
export function rulesOfPort({ rules }: Firewall, { protocol, port }: HostPort): Rule[] {
  return rules.filter((rule) =>
    rule.protocol === protocol &&
    rule.ports.some(([low = 0, high = low]) => low <= port && port <= high)
  );
}

/** If the default is to accept, each rule for a port drops every source that it does not list. */
export function admits(firewall: Firewall, port: HostPort, address: string): boolean {
  const relevant = rulesOfPort(firewall, port);
  const lists = ({ subnets, exceptions }: Rule): boolean =>
    subnets.some((subnet) => subnetContains(subnet, address)) &&
    !exceptions.some((subnet) => subnetContains(subnet, address));
  return firewall.blocksByDefault ? relevant.some(lists) : relevant.every(lists);
}

/** Which address a peer calls from is not known, so one admitted address is enough. */
function blockedOf(firewall: Firewall, topology: Topology): BlockedPort[] {
  return needsOf(firewall, topology).flatMap((need) => {
    const { protocol, purpose, isHealthCheck = false } = need;
    const port = `${need.port === 0 ? "" : `${need.port}/`}${protocol} (${purpose})`;
    return need.from.filter(({ addresses }) =>
      addresses.length > 0 && !addresses.some((address) => admits(firewall, need, address))
    ).map((peer) => ({ port, peer, isHealthCheck }));
  });
}

/** The ports that are blocked after a change of the firewall or of the CNI, and not before it. */
export function findNewlyBlocked(
  after: readonly [Firewall, Topology],
  before: readonly [Firewall, Topology] | undefined,
): BlockedPort[] {
  const known = Map.groupBy(before ? blockedOf(...before) : [], ({ peer }) => peer);
  return blockedOf(...after)
    .filter(({ port, peer }) => !known.get(peer)?.some((other) => other.port === port));
}

/** One risk for the ports that the cluster needs, and a warning for those of health checks. */
export function risksOfBlocked(blocked: readonly BlockedPort[], change: string): Risk[] {
  return [...Map.groupBy(blocked, ({ isHealthCheck }) => isHealthCheck)].map(([isHealth, own]) => {
    const ports = [...new Set(own.map(({ port }) => port))].join(", ");
    const loss = isHealth
      ? "pods keep their network, but the CNI reports the node as unreachable"
      : "open connections survive, but new ones fail";
    return {
      reason: RiskReason.FirewallBlocksCluster(
        `the firewall blocks ${ports} for other machines of the cluster, such as ` +
          `${own[0]?.peer.addresses[0]}: ${loss}`,
      ),
      advice: "allow these ports from the machines' subnet with a NetworkRuleConfig",
      isCertain: false,
      ...isHealth && { isAccepted: true },
      change: isHealth ? `health ${change}` : change,
    };
  });
}

function closedToServer(firewall: Firewall | undefined, isControlPlane: boolean): number[] {
  if (!firewall?.hasGrpcTunnel) return [];
  return [APID_PORT, ...isControlPlane ? [firewall.apiServerPort] : []]
    .filter((port) => !admits(firewall, { protocol: "tcp", port }, SERVER_TUNNEL_ADDRESS));
}

/** Reports the ports that the server would lose. Without the Talos API, it cannot send a revert. */
export function findServerLockouts(
  wanted: Firewall,
  applied: Firewall | undefined,
  isControlPlane: boolean,
): Risk[] {
  const known = closedToServer(applied, isControlPlane);
  const ports = closedToServer(wanted, isControlPlane).filter((port) => !known.includes(port));
  if (ports.length === 0) return [];
  return [{
    reason: RiskReason.FirewallBlocksServer(
      `the firewall blocks ${ports.map((port) => `${port}/tcp`).join(", ")} for the server, ` +
        "because Talos does not exempt the gRPC tunnel: the next connection would fail",
    ),
    advice: `allow these ports from ${SERVER_TUNNEL_ADDRESS}/128 in the NetworkRuleConfig`,
    isCertain: true,
    change: JSON.stringify([wanted.blocksByDefault, wanted.rules]),
  }];
}

/** Reports the ports that the wanted firewall closes and the applied one does not. */
export function findFirewallRisks(
  wanted: Firewall,
  applied: Firewall | undefined,
  topology: Topology,
): Risk[] {
  return risksOfBlocked(
    findNewlyBlocked([wanted, topology], applied && [applied, topology]),
    JSON.stringify([wanted.blocksByDefault, wanted.rules]),
  );
}
