// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds config patches for Talos 1.12. @module */

/** The subnet of the machines. */
export const NODE_SUBNET = "10.5.0.0/24";

/** Every source. */
export const ANYWHERE = "0.0.0.0/0";

/** Sets fields of `machine.kubelet`. */
export function kubelet(fields: string): string {
  return `machine: {kubelet: {${fields}}}`;
}

/** Sets sysctls. */
export function sysctls(values: Readonly<Record<string, string>>): string {
  return JSON.stringify({ machine: { sysctls: values } });
}

/** Sets fields of the network interface. */
export function link(fields: string): string {
  return `machine: {network: {interfaces: [{interface: eth0, dhcp: true, ${fields}}]}}`;
}

/** A firewall rule that opens ports only to these subnets. */
export function rule(
  protocol: "tcp" | "udp",
  ports: readonly number[],
  ...subnets: readonly string[]
): string {
  return JSON.stringify({
    apiVersion: "v1alpha1",
    kind: "NetworkRuleConfig",
    name: `${protocol}-${ports[0]}`,
    portSelector: { protocol, ports },
    ingress: subnets.map((subnet) => ({ subnet })),
  });
}

/** The rule that Flannel needs. */
export const VXLAN_RULE: string = rule("udp", [4789], NODE_SUBNET);

/**
 * Blocks all ingress except for etcd, the kubelet, Talos and these rules. As in Talos's guide, the
 * API server is open to all, because a pod on a control plane calls it from its own address.
 */
export function defaultDeny(...rules: readonly string[]): string {
  return [
    "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}",
    rule("tcp", [6443], ANYWHERE),
    rule("tcp", [2379, 2380, 10250, 50000, 50001], NODE_SUBNET),
    ...rules,
  ].join("\n---\n");
}
