// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what a real node needs from a machine configuration, in either layout. @module */

import { asText, asTree, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { subnetContains } from "../../lib/lang/ip.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";
import { MAIN_KIND } from "../../talos/config/schema/schema.ts";

/** The documents of a machine configuration. */
export type Documents = readonly ConfigDocument[];

/** Real nodes always use Talos's default subnets. */
export const POD_SUBNET = "10.244.0.0/16";
export const SERVICE_SUBNET = "10.96.0.0/12";
export const CLUSTER_DNS = "10.96.0.10";

/** The documents of one kind. */
export function ofKind(documents: Documents, kind: string): Tree[] {
  return documents.filter((each) => each.kind === kind).map(({ value }) => value);
}

/** The first value that is set, of paths such as `machine.sysctls` or `SysctlConfig.params`. */
export function setting(documents: Documents, ...paths: readonly string[]): unknown {
  const root = {
    ...Object.fromEntries(documents.map(({ kind, value }) => [kind, value])),
    ...ofKind(documents, MAIN_KIND)[0],
  };
  return paths.map((path) => valueAt(root, ...path.split(".")))
    .find((value) => value !== undefined && value !== null);
}

/** The items of a list as texts. */
export function texts(list: unknown): string[] {
  return Array.isArray(list) ? list.map(String) : [];
}

/** `extraArgs` as command-line flags. */
export function flagsOf(args: unknown): string[] {
  return Object.entries(asTree(args))
    .flatMap(([name, values]) => [values].flat().map((value) => `--${name}=${value}`));
}

/** The port of KubePrism, unless it is off. */
export function kubePrismPort(documents: Documents): number | undefined {
  const value = setting(documents, "KubePrismConfig", "machine.features.kubePrism");
  const { kind, enabled, port } = asTree(value);
  return kind !== undefined || enabled === true ? Number(port || 7445) : undefined;
}

/** The URL of the cluster's load balancer. */
export function clusterEndpoint(documents: Documents): string {
  return asText(setting(documents, "KubeClusterConfig.endpoint", "cluster.controlPlane.endpoint"));
}

/** The URL at which the kubelet and host-network pods reach the Kubernetes API. */
export function localEndpoint(documents: Documents): string {
  const port = kubePrismPort(documents);
  return port === undefined ? clusterEndpoint(documents) : `https://127.0.0.1:${port}`;
}

/** The DNS domain of Services. */
export function clusterDomain(documents: Documents): string {
  return asText(setting(documents, "KubeNetworkConfig.dnsDomain", "cluster.network.dnsDomain")) ||
    "cluster.local";
}

/** The settings of the only network card. Every device selector matches it. */
export function linkSettings(documents: Documents): Tree[] {
  return [
    ...asTrees(setting(documents, "machine.network.interfaces")),
    ...ofKind(documents, "LinkConfig"),
  ].filter((link) => link.deviceSelector !== undefined || (link.interface ?? link.name) === "eth0");
}

/** The static addresses, with their prefix lengths. */
export function staticAddresses(documents: Documents): string[] {
  return linkSettings(documents).flatMap(({ addresses }) => [addresses ?? []].flat())
    .map((each) => asText(each) || asText(asTree(each).address));
}

/** The lowest IPv4 address that `nodeIP.validSubnets` allows. */
export function nodeIpOf(documents: Documents, leased: string): string | undefined {
  const subnets = texts(
    setting(documents, "KubeNodeConfig.nodeIP.validSubnets", "machine.kubelet.nodeIP.validSubnets"),
  );
  const isAllowed = (address: string): boolean =>
    subnets.length === 0 ||
    subnets.findLast((subnet) => subnetContains(subnet.replace(/^!/, ""), address))
        ?.startsWith("!") === false;
  return [leased, ...staticAddresses(documents).map((each) => each.replace(/\/.*/, ""))]
    .filter((address) => !address.includes(":"))
    .sort((a, b) => a.localeCompare(b, "en", { numeric: true })).find(isAllowed);
}
