// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the changes that leave a machine without an address or a default route. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { type Labelled, lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { formatIp, subnetContains } from "../../../lib/lang/ip.ts";
import { NetworkConfigLayer } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { AddressSpecSpec } from "../../../proto/gen/talos/resource/network_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { TalosAddressSpec } from "../../../resources/talos_cache/network.ts";
import type { Risk } from "../risk_decision.ts";
import { isSelector, type LinkSettings, type Supply } from "./links.ts";
import { ipOf } from "./node_addresses.ts";
import type { ConfigSummary } from "./summary.ts";

/** What a machine has reported about the sources of its network. */
export interface ReportedNetwork {
  readonly platform: string;
  readonly cmdline: string;
  readonly addresses: readonly string[];
  readonly addressSpecs: readonly Pick<AddressSpecSpec, "address" | "configLayer" | "linkName">[];
  /** Absent if the routes were not read. */
  readonly hasGateway?: boolean;
}

type Config = Pick<ConfigSummary, "links" | "addressing">;

/** The types that {@linkcode readReportedNetwork} reads. */
export const CONNECTIVITY_SOURCES = lookup(MachineStatus, TalosAddressSpec);

/** The platforms that configure no link, and leave that to Talos's default DHCP. */
const PLAIN_PLATFORMS: readonly string[] = ["", "metal", "cloudstack", "exoscale"];
/** VPN extensions take their addresses from this range. */
const SHARED_ADDRESSES = "100.64.0.0/10";

/** Returns `undefined` for a machine that has not reported its addresses. */
export async function readReportedNetwork(
  { metadata: { id } }: Labelled,
  reader: ReaderOf<{ sources: typeof CONNECTIVITY_SOURCES }>,
): Promise<ReportedNetwork | undefined> {
  const status = (await reader.find(MachineStatus, id))?.spec;
  if (!status?.network?.addresses.length) return undefined;
  const specs = await reader.list(TalosAddressSpec, { labels: { [LABEL_CACHED_MACHINE]: id } });
  return {
    platform: status.platformMetadata?.platform ?? "",
    cmdline: status.kernelCmdline,
    addresses: status.network.addresses,
    addressSpecs: specs.map(({ spec }) => spec),
    hasGateway: status.network.defaultGateways.length > 0,
  };
}

function leasesOf({ addressSpecs }: ReportedNetwork): ReportedNetwork["addressSpecs"] {
  return addressSpecs.filter(({ configLayer, address }) =>
    // The operator of a VIP has the same layer, and a prefix of a single address.
    configLayer === NetworkConfigLayer.CONFIG_OPERATOR && address?.ip.length === 4 &&
    address.prefixLength < 32
  );
}

/** What may supply the network beside the configuration. */
function otherSourceOf(
  wanted: LinkSettings,
  applied: Config,
  reported: ReportedNetwork | undefined,
): string | undefined {
  const { platform } = reported ?? wanted;
  if (!PLAIN_PLATFORMS.includes(platform)) return `the platform ${platform}`;
  const args = reported?.cmdline.split(/\s+/) ?? wanted.kernelArgs;
  // Talos ignores `ip=dhcp`.
  if (args.some((arg) => /^(?:ip=(?!dhcp$)|bond=)/.test(arg))) return "a kernel argument";
  if (reported === undefined) return undefined;
  const { statics, virtualIps } = applied.addressing;
  const explained = [
    ...[...statics, ...virtualIps].map(ipOf),
    ...leasesOf(reported).flatMap(({ address }) => address ? formatIp(address.ip) : []),
  ];
  const other = reported.addresses.map(ipOf).find((ip) =>
    !ip.includes(":") && !explained.includes(ip) && !subnetContains(SHARED_ADDRESSES, ip)
  );
  return other && `the source of its address ${other}`;
}

/** Whether Talos's default DHCP supplies the machine after the change; `undefined` if it may. */
function keepsDefaultDhcp(
  wanted: LinkSettings,
  applied: LinkSettings,
  leased: readonly string[] | undefined,
): boolean | undefined {
  if (wanted.firstDocument !== undefined) return false;
  const releasesLink = applied.firstDocument !== undefined ||
    !applied.claimed.isSubsetOf(wanted.claimed);
  if (releasesLink || wanted.claimed.size === 0) return true;
  if (leased === undefined || wanted.claimed.values().some(isSelector)) return undefined;
  return leased.some((link) => !wanted.claimed.has(link));
}

interface Loss {
  readonly supply: Supply;
  readonly cause: string;
  /** What would avert it, although the configuration does not show that. */
  readonly unless: string | undefined;
}

function findLoss(
  supply: Supply,
  [wanted, applied]: readonly [LinkSettings, LinkSettings],
  leased: readonly string[] | undefined,
): Loss | undefined {
  if (wanted.supplies.has(supply)) return undefined;
  const keepsDhcp = keepsDefaultDhcp(wanted, applied, leased);
  if (keepsDhcp) return undefined;
  if (applied.supplies.has(supply)) {
    const cause = `no link that carries traffic has ${
      supply === "address" ? "an address" : "a default route"
    } or DHCP any more`;
    return { supply, cause, unless: undefined };
  }
  const hadDhcp = applied.firstDocument === undefined &&
    (leased?.some((link) => !applied.claimed.has(link)) ?? true);
  if (!hadDhcp) return undefined;
  if (wanted.firstDocument !== undefined) {
    const cause = `${wanted.firstDocument} ends Talos's default DHCP on all links`;
    const isProven = leased !== undefined || !applied.supplies.has("address");
    return { supply, cause, unless: isProven ? undefined : "it has none from DHCP now" };
  }
  const taken = [...wanted.claimed.difference(applied.claimed)];
  if (taken.length === 0) return undefined;
  // A VIP belongs on the link that has the node's own address.
  const isProven = keepsDhcp === false || taken.some((link) => wanted.onlyVip.includes(link));
  const cause = `machine.network.interfaces ends Talos's default DHCP on ${listedNames(taken)}`;
  return { supply, cause, unless: isProven ? undefined : "another link has DHCP" };
}

function networkRisk(loss: string, unless: string | undefined, advice: string): Risk {
  const isSerious = unless === undefined;
  return {
    reason: RiskReason.NodeLosesNetwork(isSerious ? loss : `${loss}, unless ${unless}`),
    advice,
    // The server cannot see the network settings in META, or those of an extension.
    isCertain: false,
    isSerious,
    isAccepted: !isSerious,
    change: loss,
  };
}

function riskOfLoss({ supply, cause, unless }: Loss, otherwise: string | undefined): Risk {
  const lost = supply === "address" ? "an address" : "a default route";
  return networkRisk(
    `${cause}: the node is left without ${lost}`,
    otherwise ?? unless,
    `give its link DHCP (a DHCPv4Config, or "dhcp: true"), or ${
      supply === "address" ? "an address and " : ""
    }a route with a gateway`,
  );
}

/**
 * A loss that something outside the configuration may avert only warns.
 *
 * @param reported Absent if only the configurations are known.
 */
export function findConnectivityRisks(
  wanted: Config,
  applied: Config,
  reported: ReportedNetwork | undefined,
): Risk[] {
  const [after, before] = [wanted.links, applied.links];
  const source = otherSourceOf(after, applied, reported);
  const otherwise = source && `${source} supplies the network`;
  const emptied = after.emptyBonds.filter((bond) => !before.emptyBonds.includes(bond));
  if (emptied.length > 0) {
    return emptied.map((bond) =>
      networkRisk(
        `the bond ${bond} has no members: its addresses cannot be reached`,
        otherwise,
        "list its links, or select them",
      )
    );
  }
  const leased = reported && leasesOf(reported).map(({ linkName }) => linkName);
  const isV6Only = before.supplies.has("IPv6 route") && !before.supplies.has("IPv4 route");
  const route: Supply = isV6Only ? "IPv6 route" : "IPv4 route";
  const keepsRoute = reported?.hasGateway === false ||
    isV6Only && after.supplies.has("IPv4 route");
  const loss = findLoss("address", [after, before], leased) ??
    (keepsRoute ? undefined : findLoss(route, [after, before], leased));
  return loss === undefined ? [] : [riskOfLoss(loss, otherwise)];
}
