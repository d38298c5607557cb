// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what the risk check must know about a machine's Node and addresses. @module */

import { type Labelled, lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { type Naming, nodeNameOf } from "./node_name.ts";

/** What a machine has reported. */
export interface NodeFacts {
  /** Empty until the machine can have a Node. */
  readonly name: string;
  readonly domain: string;
  readonly addresses: readonly string[];
}

/** The types that this module reads. */
export const NODE_SOURCES = lookup(
  ClusterBootstrapStatus,
  ClusterMachineConfig,
  ClusterMachineIdentity,
  MachineSetNode,
  MachineStatus,
);

/** Reads the types of {@linkcode NODE_SOURCES}. */
export type NodeReader = ReaderOf<{ node: typeof NODE_SOURCES }>;

/** Reads the facts of one machine. */
export async function readNodeFacts(
  { metadata: { id, labels } }: Labelled,
  reader: NodeReader,
): Promise<NodeFacts> {
  const bootstrap = await reader.find(ClusterBootstrapStatus, labels[LABEL_CLUSTER] ?? "");
  const { nodename = "" } = (await reader.find(ClusterMachineIdentity, id))?.spec ?? {};
  const { domainname = "", addresses = [] } =
    (await reader.find(MachineStatus, id))?.spec.network ?? {};
  return { name: bootstrap?.spec.bootstrapped ? nodename : "", domain: domainname, addresses };
}

/** The wanted node name, if it is new and another member has or wants it. A leaving one hands it on. */
export async function findTakenName(
  { metadata: { id, labels } }: Labelled,
  wanted: Naming,
  reader: NodeReader,
): Promise<string | undefined> {
  const name = nodeNameOf(wanted);
  if (!name || name === (await reader.find(ClusterMachineIdentity, id))?.spec.nodename) return;
  const ofCluster = { labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "" } };
  const holders = [
    ...(await reader.list(ClusterMachineIdentity, ofCluster))
      .filter(({ spec }) => spec.nodename === name),
    ...(await reader.list(ClusterMachineConfig, ofCluster))
      .filter(({ spec: { hostname } }) => nodeNameOf({ ...wanted, hostname }) === name),
  ];
  for (const { metadata } of holders) {
    const member = await reader.find(MachineSetNode, metadata.id);
    if (metadata.id !== id && member?.metadata.phase === "running") return name;
  }
}
