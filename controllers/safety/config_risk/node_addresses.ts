// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts the addresses that the kubelet and etcd select. If none matches, Talos keeps the old ones,
 * and the service fails to start only at the next boot.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { canonicalAddress, parseIp, subnetContains } from "../../../lib/lang/ip.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import type { Risk } from "../risk_decision.ts";
import {
  type Documents,
  isControlPlane,
  isHidden,
  mainValueOf,
  networkOf,
  textsOf,
  valueOf,
} from "./fields.ts";

type Texts = readonly string[];

/** The settings that decide a machine's addresses, and which of them its services use. */
export interface Addressing {
  /** Subnets by setting. A leading `!` excludes one. */
  readonly filters: Readonly<Record<string, Texts>>;
  /** The kubelet's `--node-ip`, which replaces the selection. */
  readonly fixed: Texts;
  readonly podSubnets: Texts;
  readonly serviceSubnets: Texts;
  readonly statics: Texts;
  readonly virtualIps: Texts;
  readonly gateways: Texts;
  /** The settings of the links whose addresses only a DHCP server knows. */
  readonly leases: readonly unknown[];
}

const NODE_IP = "nodeIP.validSubnets";
const ETCD_ADVERTISED = "etcd.advertisedSubnets";

/** Reads the address settings of a configuration. */
export function addressingOf(documents: Documents): Addressing {
  const devices = pickList(mainValueOf(documents, "machine.network"), "interfaces")
    .flatMap((device) => [device, ...pickList(device, "vlans")]);
  const ofKinds = (pattern: RegExp) =>
    documents.filter(({ kind }) => pattern.test(kind)).map(({ value }) => value);
  const texts = (kind: string, path: string) => textsOf(valueOf(documents, kind, path));
  const etcd = etcdSettingsOf(isControlPlane(documents) ? documents : []);
  return {
    filters: {
      [NODE_IP]: texts("KubeNodeConfig", NODE_IP),
      [ETCD_ADVERTISED]: etcd.advertisedSubnets,
      "etcd.listenSubnets": etcd.listenSubnets,
    },
    fixed: texts("KubeletConfig", "extraArgs.node-ip").flatMap((text) => text.split(",")),
    podSubnets: networkOf(documents, "podSubnets"),
    serviceSubnets: networkOf(documents, "serviceSubnets"),
    statics: textsOf([
      ...devices.flatMap((device) => [...pickList(device, "addresses"), pickText(device, "cidr")]),
      ...documents.flatMap(({ value }) => pickList(value, "addresses"))
        .map((entry) => pickText(entry, "address")),
    ]),
    virtualIps: textsOf([
      ...devices.map((device) => pickText(device, "vip.ip")),
      ...ofKinds(/VIPConfig$/).map((value) => pickText(value, "name")),
    ]),
    gateways: textsOf(
      [...devices, ...documents.map(({ value }) => value)]
        .flatMap((link) => pickList(link, "routes")).map((route) => pickText(route, "gateway")),
    ),
    leases: [...devices.filter((device) => pick(device, "dhcp")), ...ofKinds(/^DHCPv[46]Config$/)],
  };
}

/** An address without its prefix length, in its canonical form. */
export function ipOf(prefix: string): string {
  return canonicalAddress(prefix.replace(/\/.*/, "")) ?? prefix;
}

function isV6(text: string): boolean {
  return text.includes(":");
}

function matches(subnet: string, ip: string): boolean {
  return subnet.includes("/") ? subnetContains(subnet, ip) : ipOf(subnet) === ip;
}

/** The addresses after a change, from the reported ones. Talos sorts new ones in by value. */
function predict(wanted: Addressing, applied: Addressing | undefined, reported: Texts): string[] {
  const [before, after] = [applied?.statics.map(ipOf) ?? [], wanted.statics.map(ipOf)];
  const added = wanted.statics.filter((prefix) => !before.includes(ipOf(prefix)));
  // A link that gets a static address loses the DHCP client that it has by default.
  const losesLease = (ip: string) =>
    wanted.leases.length === 0 && added.some((prefix) => subnetContains(prefix, ip));
  const kept = reported.map(ipOf)
    .filter((ip) => after.includes(ip) || !before.includes(ip) && !losesLease(ip));
  const fresh = added.map(ipOf).filter((ip) => !kept.includes(ip));
  if (fresh.length === 0) return kept;
  const keyOf = (ip: string) => Uint8Array.from(parseIp(ip)?.toByteArray() ?? []).toHex();
  return [...kept, ...fresh].sort((a, b) => keyOf(a) < keyOf(b) ? -1 : 1);
}

/** Each subnet in turn adds its addresses, or removes them. */
function select(config: Addressing, setting: string, ips: Texts): string[] {
  const { filters, podSubnets, serviceSubnets, virtualIps } = config;
  const subnets = filters[setting]?.length
    ? filters[setting]
    : serviceSubnets.map((subnet) => isV6(subnet) ? "::/0" : "0.0.0.0/0");
  const excluded = [...podSubnets, ...serviceSubnets, ...virtualIps].map((each) => `!${each}`);
  return [...subnets, ...excluded].reduce<string[]>(
    (found, subnet) =>
      subnet.startsWith("!")
        ? found.filter((ip) => !matches(subnet.slice(1), ip))
        : [...found, ...ips.filter((ip) => matches(subnet, ip))],
    [],
  );
}

function hasSecrets({ filters, statics }: Addressing): boolean {
  return [...Object.values(filters).flat(), ...statics].some(isHidden);
}

/**
 * Reports the settings that newly select none of a machine's addresses.
 *
 * @param applied Absent for a new machine.
 */
export function findUnmatchedSubnets(
  wanted: Addressing,
  applied: Addressing | undefined,
  reported: Texts,
): Risk[] {
  const ips = predict(wanted, applied, reported);
  if (reported.length === 0 || ips.length === 0 || hasSecrets(wanted)) return [];
  const mayGetLease = wanted.leases.length > 0
    ? !isDeepStrictEqual(wanted.leases, applied?.leases)
    : wanted.statics.length < (applied?.statics.length ?? 0);
  return Object.entries(wanted.filters).flatMap(([setting, subnets]) => {
    const isUsed = setting === NODE_IP ? wanted.fixed.length === 0 : subnets.length > 0;
    if (!isUsed || select(wanted, setting, ips).length > 0) return [];
    const isKnown = applied !== undefined && isDeepStrictEqual(subnets, applied.filters[setting]) &&
      select(applied, setting, reported.map(ipOf)).length === 0;
    const covering = [...wanted.podSubnets, ...wanted.serviceSubnets]
      .filter((subnet) => ips.some((ip) => matches(subnet, ip)));
    if (isKnown || subnets.length + covering.length === 0) return [];
    // KubeSpan, the tunnel and VPN extensions add addresses that a machine does not report yet.
    const mayBeTunnel = subnets.some((subnet) =>
      subnetContains("fc00::/7", subnet) || subnetContains("100.64.0.0/10", subnet)
    );
    const cause = covering.length > 0
      ? `the pod or service subnet ${covering.join(", ")} overlaps`
      : `${setting} (${subnets.join(", ")}) matches none of`;
    return {
      reason: RiskReason.NoMatchingAddress(
        `${cause} the machine's addresses (${ips.join(", ")}): ` +
          `${setting === NODE_IP ? "the kubelet" : "etcd"} does not start after the next reboot`,
      ),
      advice: "correct the subnet, or give the machine a matching address first",
      isCertain: !mayGetLease && !mayBeTunnel,
      change: JSON.stringify([setting, subnets, covering]),
    };
  });
}

/** Reports pod and service subnets that newly overlap. */
export function findSubnetOverlaps(wanted: Addressing, applied: Addressing | undefined): Risk[] {
  return wanted.podSubnets.flatMap((pods) =>
    wanted.serviceSubnets.flatMap((services) => {
      const isKnown = applied?.podSubnets.includes(pods) &&
        applied.serviceSubnets.includes(services);
      // The controller manager leaves the service subnet out of the nodes' pod ranges.
      const isCertain = subnetContains(services, pods);
      if (isKnown || !isCertain && !subnetContains(pods, services)) return [];
      return {
        reason: RiskReason.UnusableConfigValue(
          `the pod subnet ${pods} overlaps the service subnet ${services}: ` +
            (isCertain ? "no node gets a pod range" : "a CNI may give a pod a Service's address"),
        ),
        advice: "choose separate subnets",
        isCertain,
        change: JSON.stringify([pods, services]),
      };
    })
  );
}

function nodeIpsOf(config: Addressing, ips: Texts): string[] {
  if (config.fixed.length > 0) return config.fixed.map(ipOf);
  return select(config, NODE_IP, ips)
    .filter((ip, at, all) => all.findIndex((other) => isV6(other) === isV6(ip)) === at);
}

/** The node IPs that a machine has after a change. */
export function predictNodeIps(
  wanted: Addressing,
  applied: Addressing | undefined,
  reported: Texts,
): string[] {
  return nodeIpsOf(wanted, predict(wanted, applied, reported));
}

/** Reports that a registered Node loses one of its node IPs. A second address family is no loss. */
export function findNodeIpRisks(wanted: Addressing, applied: Addressing, reported: Texts): Risk[] {
  if (hasSecrets(wanted) || hasSecrets(applied)) return [];
  const before = nodeIpsOf(applied, reported.map(ipOf));
  const after = predictNodeIps(wanted, applied, reported);
  if (before.every((ip) => after.includes(ip))) return [];
  if (findUnmatchedSubnets(wanted, applied, reported).some(({ isCertain }) => isCertain)) return [];
  return [{
    reason: RiskReason.NodeIdentityChanged(
      `the node IP changes from ${before.join(", ")} to ` +
        `${
          after.join(", ") || "an address that is not known yet"
        }: the machine needs a drain and ` +
        "a reboot, and storage or peers that know the old address lose it",
    ),
    advice: "keep the address, and select it with nodeIP.validSubnets",
    isCertain: false,
    change: JSON.stringify(["address", wanted.filters[NODE_IP]]),
  }];
}
