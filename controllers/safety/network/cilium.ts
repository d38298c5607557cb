// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the network of Cilium from its ConfigMap and its DaemonSet. @module */

import { type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { apiRouteOf, type CniFacts, environmentOf, findNamed, portOf, wordOf } from "./objects.ts";

/** The name of the ConfigMap into which Cilium's chart writes its values. */
export const CILIUM_CONFIG = "cilium-config";

const TUNNELS: Readonly<Record<string, { readonly name: string; readonly port: number }>> = {
  vxlan: { name: "VXLAN", port: 8472 },
  geneve: { name: "Geneve", port: 6081 },
};
const [WIREGUARD_PORT, HEALTH_PORT] = [51_871, 4240];

/** `undefined` without Cilium's ConfigMap. */
export function describeCilium(objects: readonly Tree[]): CniFacts | undefined {
  const config = findNamed(objects, "ConfigMap", CILIUM_CONFIG);
  if (config === undefined) return undefined;
  const read = (key: string): string => wordOf(valueAt(config, "data", key));
  const isOn = (key: string): boolean => ["true", "strict"].includes(read(key));
  // Before Cilium 1.14, the key `tunnel` had the protocol, or "disabled".
  const tunnel = read("routing-mode") === "native"
    ? undefined
    : TUNNELS[read("tunnel") || read("tunnel-protocol") || "vxlan"];
  const agent = findNamed(objects, "DaemonSet", "cilium");
  const replacesKubeProxy = isOn("kube-proxy-replacement");
  const ports = [
    tunnel && {
      protocol: "udp",
      port: portOf(read("tunnel-port"), tunnel.port),
      purpose: `Cilium's ${tunnel.name} tunnel`,
    },
    isOn("enable-wireguard") &&
    { protocol: "udp", port: WIREGUARD_PORT, purpose: "Cilium's WireGuard tunnel" },
    isOn("enable-ipsec") && { protocol: "esp", purpose: "Cilium's IPsec encryption" },
    read("enable-health-checking") !== "false" && {
      protocol: "tcp",
      port: portOf(read("cluster-health-port"), HEALTH_PORT),
      purpose: "Cilium's health checks",
      isHealthCheck: true,
    },
  ];
  return {
    cni: "Cilium",
    ports: ports.flatMap((port) => port || []),
    replacesKubeProxy,
    servesNodePorts: replacesKubeProxy || isOn("enable-node-port"),
    servesHostPorts: replacesKubeProxy || isOn("enable-node-port") && isOn("enable-host-port"),
    ...agent && read("k8s-api-server-urls") === "" && apiRouteOf(environmentOf(agent, objects)),
  };
}
