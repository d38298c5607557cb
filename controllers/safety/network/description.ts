// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes a cluster's network: the ports between its nodes, who serves Services, and how the CNI
 * reaches the API. Live objects and proposed manifests give the same description.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type ListObjects, noneIfNotFound } from "../../../adapters/kubernetes/collections.ts";
import { asText, asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  type ClusterSurveySpec_Network,
  ClusterSurveySpec_NetworkSchema,
} from "../../../proto/gen/batuta/survey_pb.ts";
import { CALICO_ENDPOINT, CALICO_NODE, describeCalico } from "./calico.ts";
import { CILIUM_CONFIG, describeCilium } from "./cilium.ts";
import { apiRouteOf, type CniFacts, environmentOf, findNamed, portOf, wordOf } from "./objects.ts";

/** The description. */
export type Network = ClusterSurveySpec_Network;

/** The name of Talos's DaemonSet of Flannel. */
export const FLANNEL = "kube-flannel";
/** The name of the DaemonSet of kube-proxy. */
export const KUBE_PROXY = "kube-proxy";

const FLANNEL_CONFIG = "kube-flannel-cfg";
/** Talos's name, and that of Flannel's own manifests. */
const FLANNEL_AGENTS = [FLANNEL, "kube-flannel-ds"];
const FLANNEL_PORTS: Readonly<Record<string, number>> = { vxlan: 8472, wireguard: 51_820 };

const COLLECTIONS = {
  ConfigMap: "/api/v1/configmaps",
  DaemonSet: "/apis/apps/v1/daemonsets",
  FelixConfiguration: "/apis/crd.projectcalico.org/v1/felixconfigurations",
  IPPool: "/apis/crd.projectcalico.org/v1/ippools",
};

function parseBackend(config: Tree | undefined): Tree | undefined {
  try {
    return asTree(valueAt(JSON.parse(asText(valueAt(config, "data", "net-conf.json"))), "Backend"));
  } catch {
    return undefined;
  }
}

/** Flannel's ConfigMap outlasts its DaemonSet. */
function describeFlannel(objects: readonly Tree[]): CniFacts | undefined {
  const agent = FLANNEL_AGENTS.map((name) => findNamed(objects, "DaemonSet", name)).find(Boolean);
  const backend = parseBackend(findNamed(objects, "ConfigMap", FLANNEL_CONFIG));
  if (agent === undefined || backend === undefined) return undefined;
  const port = portOf(backend.Port ?? backend.ListenPort, FLANNEL_PORTS[wordOf(backend.Type)] ?? 0);
  return {
    cni: "Flannel",
    ports: port === 0 ? [] : [{ protocol: "udp", port, purpose: "Flannel" }],
    ...apiRouteOf(environmentOf(agent, objects)),
  };
}

/**
 * Describes the network of some objects. Cilium and Calico take over from a remaining Flannel.
 *
 * @param running The network of the cluster for which the objects are proposed.
 */
export function describeNetwork(objects: readonly Tree[], running?: Network): Network {
  const cilium = describeCilium(objects);
  const other = describeCalico(objects, running?.cni === "Calico" ? running : {}) ??
    describeFlannel(objects);
  // Cilium's ConfigMap can outlast its removal.
  const cni = findNamed(objects, "DaemonSet", "cilium") ? cilium ?? other : other ?? cilium;
  const network = create(ClusterSurveySpec_NetworkSchema, cni);
  return { ...network, hasKubeProxy: findNamed(objects, "DaemonSet", KUBE_PROXY) !== undefined };
}

/** The live objects that describe a network. Only the CNI that is found costs further calls. */
export async function listNetworkObjects(list: ListObjects): Promise<Tree[]> {
  const read = async (kind: keyof typeof COLLECTIONS, ...names: string[]): Promise<Tree[]> => {
    const queries = names.map((name) => `?fieldSelector=metadata.name%3D${name}`);
    const lists = (names.length > 0 ? queries : [""]).map((query) =>
      list(COLLECTIONS[kind] + query).catch(noneIfNotFound)
    );
    // The items of a list have no kind.
    return (await Promise.all(lists)).flat().map((item) => ({ ...item, kind }));
  };
  const objects = (await Promise.all([
    read("ConfigMap", CILIUM_CONFIG),
    read("DaemonSet", KUBE_PROXY, CALICO_NODE),
  ])).flat();
  if (findNamed(objects, "ConfigMap", CILIUM_CONFIG)) {
    const agents = await read("DaemonSet", "cilium");
    if (agents.length > 0) return [...objects, ...agents];
  }
  const details = findNamed(objects, "DaemonSet", CALICO_NODE)
    ? [
      read("ConfigMap", "calico-config", CALICO_ENDPOINT),
      read("FelixConfiguration", "default"),
      read("IPPool"),
    ]
    : [read("ConfigMap", FLANNEL_CONFIG), read("DaemonSet", ...FLANNEL_AGENTS)];
  return [...objects, ...(await Promise.all(details)).flat()];
}

/** Describes the network of a running cluster. */
export async function readNetwork(list: ListObjects): Promise<Network> {
  return describeNetwork(await listNetworkObjects(list));
}
