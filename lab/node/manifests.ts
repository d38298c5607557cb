// SPDX-License-Identifier: AGPL-3.0-or-later

/** The bootstrap manifests of a cluster of real nodes. @module */

import template from "./manifests.yaml" with { type: "text" };
import { asText, asTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import { parseManifests } from "../../lib/lang/yaml/manifests.ts";
import { settingsOf } from "../../talos/config/kubernetes_components.ts";
import {
  CLUSTER_DNS,
  clusterDomain,
  type Documents,
  flagsOf,
  localEndpoint,
  POD_SUBNET,
  setting,
} from "./settings.ts";

/** The objects that Talos would create for this configuration of a control plane. */
export function bootstrapObjects(documents: Documents): Tree[] {
  const read = (...paths: string[]): unknown => setting(documents, ...paths);
  const proxy = settingsOf(documents, "kube-proxy");
  const [tokenId, tokenSecret] = asText(read("cluster.token")).split(".");
  const values: Tree = {
    tokenId,
    tokenSecret,
    endpoint: localEndpoint(documents),
    domain: clusterDomain(documents),
    clusterDns: CLUSTER_DNS,
    podSubnet: POD_SUBNET,
    vxlanPort: read("KubeFlannelCNIConfig.backendPort") ?? 4789,
    proxyImage: proxy.image,
    proxyArgs: JSON.stringify(flagsOf({
      kubeconfig: "/etc/kubernetes/kubeconfig",
      "hostname-override": "$(NODE_NAME)",
      "cluster-cidr": POD_SUBNET,
      "proxy-mode": read("KubeProxyConfig.mode", "cluster.proxy.mode") ?? "nftables",
      "conntrack-max-per-core": 0,
      "conntrack-tcp-timeout-established": 0,
      "conntrack-tcp-timeout-close-wait": 0,
      ...asTree(read("KubeProxyConfig.extraArgs", "cluster.proxy.extraArgs")),
    })),
  };
  const hasFlannel = read("KubeNetworkConfig") === undefined
    ? (read("cluster.network.cni.name") ?? "flannel") === "flannel"
    : read("KubeFlannelCNIConfig") !== undefined;
  const hasDns = read("KubeCoreDNSConfig.enabled") !== false && !read("cluster.coreDNS.disabled");
  const enabled = Object.entries({ proxy: !proxy.isDisabled, flannel: hasFlannel, dns: hasDns });
  return parseManifests(
    template.replace(/__(\w+)__/g, (_: string, name: string) => String(values[name])),
  )
    .filter(({ name }) => enabled.every(([suffix, isOn]) => isOn || !name.endsWith(suffix)))
    .map(({ object }) => object);
}
