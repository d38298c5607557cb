// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads where a configuration gets a machine's addresses and default route from. @module */

import { subnetContains } from "../../../lib/lang/ip.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { type Documents, isHidden, mainValueOf, textsOf } from "./fields.ts";

/** What a link can give its machine. */
export type Supply = "address" | "IPv4 route" | "IPv6 route";

/** The link settings of a configuration. */
export interface LinkSettings {
  /** What the configured links that can carry traffic supply. */
  readonly supplies: ReadonlySet<Supply>;
  /** The first link or DHCP document. It ends the DHCP that Talos runs by default, on all links. */
  readonly firstDocument: string | undefined;
  /** The physical links that `machine.network.interfaces` takes from the default DHCP. */
  readonly claimed: ReadonlySet<string>;
  /** The bonds that have addresses or VLANs, and no members. */
  readonly emptyBonds: readonly string[];
  /** The links that have a VIP, and no address of their own. */
  readonly onlyVip: readonly string[];
  /** From the name of an image factory's installer; empty if that does not tell. */
  readonly platform: string;
  readonly kernelArgs: readonly string[];
}

interface Link {
  readonly name: string;
  readonly supplies: readonly Supply[];
  readonly isDown?: boolean;
  readonly parent?: string;
  readonly isBond?: boolean;
  readonly members?: readonly string[];
  readonly hasVip?: boolean;
}

/** Talos's `NetworkCommonLinkConfig` and `NetworkDHCPConfig`. */
const LINK_KINDS =
  /^(?:Bond|Bridge|DHCPv[46]|DummyLink|Link|MacVLAN|VLAN|VRF|VXLAN|Veth|Wireguard)Config$/;
/** Their addresses are of no use without another link. */
const OVERLAY_KINDS = /^(?:DummyLink|VXLAN|Veth|Wireguard)Config$/;

/** Whether a name in {@linkcode LinkSettings.claimed} is a device selector, which may match any link. */
export function isSelector(name: string): boolean {
  return name.startsWith("{");
}

function addressSupply(addresses: readonly unknown[]): Supply[] {
  const isLinkLocal = (prefix: string): boolean =>
    subnetContains("169.254.0.0/16", prefix) || subnetContains("fe80::/10", prefix);
  return textsOf(addresses).some((prefix) => !isLinkLocal(prefix)) ? ["address"] : [];
}

function routeSupply(link: unknown, destinationField: string): Supply[] {
  return pickList(link, "routes").flatMap((route): Supply[] => {
    const destination = pickText(route, destinationField);
    const isMain = ["", "main", "254", "0", "unspec"].includes(String(pick(route, "table") ?? ""));
    // Two routes of /1 are a common way to write a default route.
    if (!isMain || !(/^$|\/[01]$/.test(destination) || isHidden(destination))) return [];
    const isV6 = [destination, pickText(route, "gateway")]
      .some((text) => !isHidden(text) && text.includes(":"));
    return [isV6 ? "IPv6 route" : "IPv4 route"];
  });
}

function suppliesOfDevice(device: unknown, isOverlay: boolean): Supply[] {
  const leases = (family: string, isDefault: boolean): boolean =>
    pick(device, "dhcp") === true && (pick(device, `dhcpOptions.${family}`) ?? isDefault) === true;
  const addresses = [...pickList(device, "addresses"), pickText(device, "cidr")];
  return [
    ...isOverlay ? [] : addressSupply(addresses),
    ...routeSupply(device, "network"),
    ...leases("ipv4", true) ? ["address", "IPv4 route"] as const : [],
    ...leases("ipv6", false) ? ["address", "IPv6 route"] as const : [],
  ];
}

function nameOfDevice(device: unknown): string {
  return pickText(device, "interface") || JSON.stringify(pick(device, "deviceSelector") ?? {});
}

function membersOfDevice(device: unknown): string[] {
  return [
    ...textsOf(pick(device, "bond.interfaces")),
    ...pickList(pick(device, "bond"), "deviceSelectors").map((each) => JSON.stringify(each)),
    ...textsOf(pick(device, "bridge.interfaces")),
  ];
}

function linksOfDevice(device: unknown): Link[] {
  const name = nameOfDevice(device);
  const isOverlay = name === "lo" || Boolean(pick(device, "dummy") || pick(device, "wireguard"));
  const master = pickText(device, "bridgePort.master");
  return [
    {
      name,
      supplies: suppliesOfDevice(device, isOverlay),
      isDown: pick(device, "ignore") === true,
      isBond: Boolean(pick(device, "bond")),
      members: membersOfDevice(device),
      hasVip: pickText(device, "vip.ip") !== "",
    },
    ...master === "" ? [] : [{ name: master, supplies: [], members: [name] }],
    ...pickList(device, "vlans").map((vlan) => ({
      name: `${name}.${pick(vlan, "vlanId")}`,
      supplies: suppliesOfDevice(vlan, false),
      parent: name,
    })),
  ];
}

function linkOfDocument({ kind, name = "", value }: Documents[number]): Link {
  if (kind === "DHCPv6Config") return { name, supplies: ["address", "IPv6 route"] };
  if (kind === "DHCPv4Config") {
    return { name, supplies: value.ignoreRoutes ? ["address"] : ["address", "IPv4 route"] };
  }
  const addresses = pickList(value, "addresses")
    .filter((entry) => !["link", "host"].includes(pickText(entry, "scope"))).map((entry) =>
      pickText(entry, "address")
    );
  const isOverlay = name === "lo" || OVERLAY_KINDS.test(kind);
  return {
    name,
    supplies: [...isOverlay ? [] : addressSupply(addresses), ...routeSupply(value, "destination")],
    isDown: value.up === false,
    parent: pickText(value, "parent"),
    isBond: kind === "BondConfig",
    // The members of a VRF keep their own addresses.
    members: kind === "VRFConfig" ? [] : textsOf(value.links),
  };
}

function isPhysicalDevice(device: unknown): boolean {
  return nameOfDevice(device) !== "lo" &&
    !["bond", "bridge", "dummy", "wireguard"].some((field) => pick(device, field));
}

/** Reads the link settings of a configuration. */
export function linkSettingsOf(documents: Documents): LinkSettings {
  const devices = pickList(mainValueOf(documents, "machine.network"), "interfaces");
  const own = documents.filter(({ kind }) => LINK_KINDS.test(kind));
  const links = [...devices.flatMap(linksOfDevice), ...own.map(linkOfDocument)];
  const namesOf = (select: (link: Link) => unknown) =>
    new Set(links.filter(select).map(({ name }) => name));
  const empty = namesOf(({ isBond }) => isBond)
    .difference(namesOf(({ members }) => members?.length));
  const down = namesOf(({ isDown }) => isDown).union(empty);
  const unusable = down.union(namesOf(({ parent = "" }) => down.has(parent)))
    .union(new Set(links.flatMap(({ members = [] }) => members)));
  const supplies = links.filter(({ name }) => !unusable.has(name)).flatMap((each) => each.supplies);
  const addressed = links.filter((link) => link.supplies.includes("address"));
  const hasBgp = documents.some(({ kind }) => kind === "BGPInstanceConfig");
  const [first] = own;
  return {
    supplies: new Set<Supply>(hasBgp ? ["address", "IPv4 route", "IPv6 route"] : supplies),
    firstDocument: first && `${first.kind}/${first.name}`,
    claimed: new Set([
      ...devices.filter(isPhysicalDevice).map(nameOfDevice),
      ...devices.flatMap(membersOfDevice),
    ]),
    emptyBonds: [...empty].filter((bond) =>
      addressed.some(({ name, parent }) => name === bond || parent === bond)
    ),
    onlyVip: [...namesOf(({ hasVip }) => hasVip)]
      .filter((link) => !addressed.some(({ name }) => name === link)),
    platform: /\/([a-z-]+)-installer(?:-secureboot)?\/[0-9a-f]{64}/
      .exec(installerOf(documents))?.[1] ?? "",
    kernelArgs: textsOf(mainValueOf(documents, "machine.install.extraKernelArgs")),
  };
}
