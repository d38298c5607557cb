// SPDX-License-Identifier: AGPL-3.0-or-later

/** Passes a machine's network settings to the kernel and the resolver of its real node. @module */

import { asText, asTree, asTrees, type Tree } from "../../adapters/kubernetes/objects.ts";
import { firewallRules, HOST_DNS } from "./firewall.ts";
import { fileItem, type HostItem } from "./host.ts";
import {
  type Documents,
  linkSettings,
  ofKind,
  setting,
  staticAddresses,
  texts,
} from "./settings.ts";
import { GATEWAY, type Site } from "./site.ts";

/** The resolver settings that the kubelet gives to pods. */
export const POD_RESOLV_CONF = "/etc/resolv.pods.conf";

/** The state of the node's network. */
export function networkItems(documents: Documents, site: Site): HostItem[] {
  return [
    ...sysctlItems(documents, site),
    ...linkItems(documents),
    {
      controller: "network.NfTablesChainController",
      apply: 'printf "%s\\n" "$1" >/run/firewall; nft -f /run/firewall',
      args: [firewallRules(documents)],
    },
    ...resolverItems(documents, site),
  ];
}

/** Only the sysctls of a network namespace apply. One that the host lacks too is an error. */
function sysctlItems(documents: Documents, site: Site): HostItem[] {
  const params = {
    ...asTree(setting(documents, "machine.sysctls")),
    ...asTree(setting(documents, "SysctlConfig.params")),
  };
  const start = `cd /proc/sys; saved=/run/sysctl/$1
    [ -w "$1" ] || ! grep -qxF "$1" ${site.directory}/sysctls || exit 0`;
  return Object.entries(params).filter(([key]) => /^net[./]/.test(key)).map(([key, value]) => ({
    controller: "runtime.KernelParamSpecController",
    apply: `${start}; mkdir -p "\${saved%/*}"; cat "$1" >"$saved"; printf "%s\\n" "$2" | tee "$1"`,
    undo: `${start}; cat "$saved" >"$1"`,
    args: [key.replaceAll(".", "/"), String(value)],
  }));
}

/** The item for an address on a link. */
export function addressItem(address: string, link: string): HostItem {
  return {
    controller: "network.AddressSpecController",
    // An address that the node has anyway stays when the item is undone.
    apply: 'ip -o address | grep -qF " $1 " || { ip address add "$1" dev $2; :>"/run/${1%/*}"; }',
    undo: '! rm "/run/${1%/*}" || ip address delete "$1" dev $2',
    args: [address, link],
  };
}

function linkItems(documents: Documents): HostItem[] {
  const links = linkSettings(documents);
  const routes = [
    ...links.flatMap((link) => asTrees(link.routes)).map(routeWords),
    ...ofKind(documents, "BlackholeRouteConfig").map(({ name }) => ["blackhole", asText(name)]),
  ];
  return [
    {
      controller: "network.LinkSpecController",
      apply: 'ip link set eth0 mtu "$1"',
      args: [String(links.findLast(({ mtu }) => mtu)?.mtu ?? 1500)],
    },
    ...staticAddresses(documents).map((address) => addressItem(address, "eth0")),
    ...routes.map((args) => ({
      controller: "network.RouteSpecController",
      apply: 'ip route replace "$@"',
      undo: 'ip route delete "$@" || :',
      args,
    })),
  ];
}

function routeWords({ network, destination, gateway, source, metric, mtu }: Tree): string[] {
  const options = { via: gateway, dev: "eth0", src: source, metric: metric || 1024, mtu };
  return [
    asText(network ?? destination) || "default",
    ...Object.entries(options).filter(([, value]) => value).flat().map(String),
  ];
}

/** CoreDNS stands in for Talos's host DNS, which is built from its plugins. */
function resolverItems(documents: Documents, site: Site): HostItem[] {
  const configured = [
    ...texts(setting(documents, "machine.network.nameservers")),
    ...asTrees(setting(documents, "ResolverConfig.nameservers")).map(({ address }) =>
      asText(address)
    ),
  ];
  const servers = configured.length > 0 ? configured : [GATEWAY];
  const search = texts(
    setting(documents, "ResolverConfig.searchDomains.domains", "machine.network.searchDomains"),
  );
  const resolvConf = (addresses: readonly string[]): string =>
    addresses.map((address) => `nameserver ${address}\n`).join("") +
    (search.length > 0 ? `search ${search.join(" ")}` : "");
  const { enabled, forwardKubeDNSToHost } = asTree(
    setting(documents, "ResolverConfig.hostDNS", "machine.features.hostDNS"),
  );
  const forPods = enabled && forwardKubeDNSToHost ? [HOST_DNS] : [];
  const hosts = [
    ...asTrees(setting(documents, "machine.network.extraHostEntries")),
    ...ofKind(documents, "StaticHostConfig"),
  ].map((host) => [host.ip ?? host.name, ...texts(host.aliases ?? host.hostnames)].join(" "));
  const config = `. {\nbind 127.0.0.53 ${forPods}\nforward . ${servers.join(" ")}\n}`;
  const command = [`${site.directory}/coredns`, "-conf", "/etc/Corefile"];
  return [
    fileItem("/etc/hosts", ["127.0.0.1 localhost", ...hosts].join("\n")),
    fileItem("/etc/resolv.conf", resolvConf(enabled ? ["127.0.0.53"] : servers)),
    fileItem(POD_RESOLV_CONF, resolvConf(forPods.length > 0 ? forPods : servers)),
    ...forPods.map((address) => addressItem(`${address}/32`, "lo")),
    ...enabled ? [fileItem("/etc/Corefile", config), { program: "dns", command, config }] : [],
  ];
}
