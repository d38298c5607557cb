// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes the network of Calico. A running cluster has IP pools. Manifests usually have only what
 * creates them: the environment of the DaemonSet, or the operator's Installation.
 *
 * @module
 */

import { asTree, asTrees, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { apiRouteOf, type CniFacts, environmentOf, findNamed, portOf, wordOf } from "./objects.ts";

/** The name of Calico's DaemonSet. */
export const CALICO_NODE = "calico-node";
/** The ConfigMap that gives Calico an address of the Kubernetes API. */
export const CALICO_ENDPOINT = "kubernetes-services-endpoint";

const PORTS = { vxlan: 4789, wireguard: 51_820, bgp: 179, typha: 5473 };

type Environment = ReadonlyMap<string, unknown>;

function isUsed(mode: unknown): boolean {
  return /^(?:always|cross-?subnet)$/.test(wordOf(mode));
}

/** A text that contains `vxlan` and `ipip` if some pool uses them. */
function encapsulationsOf(pools: readonly Tree[], operated: Tree | undefined, env: Environment) {
  if (pools.length === 0 && operated !== undefined) {
    return asTrees(operated.ipPools).map((pool) => wordOf(pool.encapsulation) || "ipip").join() ||
      "ipip";
  }
  const initial = {
    vxlanMode: env.get("CALICO_IPV4POOL_VXLAN"),
    ipipMode: env.get("CALICO_IPV4POOL_IPIP"),
  };
  return (pools.length > 0 ? pools : [initial])
    .flatMap((
      { vxlanMode, ipipMode },
    ) => [isUsed(vxlanMode) && "vxlan", isUsed(ipipMode) && "ipip"])
    .join();
}

/**
 * `undefined` without Calico's DaemonSet or Installation.
 *
 * @param running Fills in the eBPF mode and the API's address, which users set beside the manifests.
 */
export function describeCalico(
  objects: readonly Tree[],
  running: CniFacts = {},
): CniFacts | undefined {
  const agent = findNamed(objects, "DaemonSet", CALICO_NODE);
  const installation = findNamed(objects, "Installation", "default");
  if (agent === undefined && installation === undefined) return undefined;
  const operated = installation && asTree(asTree(installation.spec).calicoNetwork);
  const env = environmentOf(agent, objects);
  const felix = asTree(findNamed(objects, "FelixConfiguration", "default")?.spec);
  // The environment overrides the FelixConfiguration.
  const read = (key: string): string => wordOf(env.get(`FELIX_${key.toUpperCase()}`) ?? felix[key]);
  const pools = objects.filter(({ kind }) => kind === "IPPool").map(({ spec }) => asTree(spec));
  const tunnels = encapsulationsOf(pools, operated, env);
  const hasBgp = operated === undefined
    ? (wordOf(env.get("CALICO_NETWORKING_BACKEND")) || "bird") === "bird"
    : wordOf(operated.bgp) !== "disabled";
  const hasTypha = operated !== undefined || !["", "none"].includes(read("typhaK8sServiceName"));
  const dataplane = wordOf(operated?.linuxDataplane) || read("bpfEnabled");
  const usesBpf = dataplane === ""
    ? running.replacesKubeProxy === true
    : ["bpf", "true"].includes(dataplane);
  const ports = [
    tunnels.includes("vxlan") && {
      protocol: "udp",
      port: portOf(read("vxlanPort"), PORTS.vxlan),
      purpose: "Calico's VXLAN tunnel",
    },
    tunnels.includes("ipip") && { protocol: "ipip", purpose: "Calico's IP-in-IP tunnel" },
    read("wireguardEnabled") === "true" && {
      protocol: "udp",
      port: portOf(read("wireguardListeningPort"), PORTS.wireguard),
      purpose: "Calico's WireGuard tunnel",
    },
    hasBgp && { protocol: "tcp", port: PORTS.bgp, purpose: "Calico's BGP sessions" },
    hasTypha && { protocol: "tcp", port: PORTS.typha, purpose: "Calico's Typha" },
  ];
  const endpoint = findNamed(objects, "ConfigMap", CALICO_ENDPOINT);
  const route = apiRouteOf(agent ? env : new Map(Object.entries(asTree(endpoint?.data))));
  const { callsApiService = true, localApiPort = 0 } = route.callsApiService && !endpoint
    ? running
    : route;
  return {
    cni: "Calico",
    ports: ports.flatMap((port) => port || []),
    replacesKubeProxy: usesBpf,
    servesNodePorts: usesBpf,
    callsApiService,
    localApiPort,
  };
}
