// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The risk of removing the control plane whose address is the cluster's endpoint. Running nodes go on
 * through KubePrism, so no health check shows the loss before their next boot.
 *
 * @module
 */

import {
  group,
  type Input,
  lookup,
  many,
  mappedOf,
  type ReaderOf,
  type TypesOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { hostEntriesCommand } from "../../../resources/risk/independence.ts";
import { CONTROL_PLANE_HOST } from "../../../talos/config/generate/worker_endpoint.ts";
import {
  API_SERVER_SOURCES,
  type ApiServer,
  type Endpoint,
  readApiServer,
  targetsOf,
} from "../independence/api_servers.ts";
import { hostOf, runningFactsOf } from "../independence/boot_facts.ts";
import type { LocatedRisk, Risk } from "../risk_decision.ts";
import { RUNNING_CONFIG_STATUSES } from "../../shared/rollout_inputs.ts";

/** The types that {@linkcode readEndpointRemovals} reads. */
export const ENDPOINT_REMOVAL_SOURCES = unread(
  group({ servers: API_SERVER_SOURCES, parents: lookup(Cluster, MachineSet) }),
);

type Reader = ReaderOf<{ sources: typeof ENDPOINT_REMOVAL_SOURCES }>;

/** Whether a MachineSetNode is being removed or replaced. */
export function isToLeave({ phase, annotations }: Metadata): boolean {
  return phase !== "running" || ANNOTATION_REPLACE in annotations;
}

/**
 * The risks of the removals and replacements that can still be canceled, by machine.
 *
 * @param nodes All MachineSetNodes of one machine set.
 */
export async function readEndpointRemovals(
  nodes: readonly Metadata[],
  reader: Reader,
): Promise<Map<string, Risk>> {
  const risks = new Map<string, Risk>();
  const leaving = nodes.filter(isControlPlane).filter(isToLeave);
  const open = leaving.filter((node) => node.phase === "running" || isRemovalCancelable(node));
  const cluster = open.length > 0 ? await findLastingCluster(nodes, reader) : undefined;
  if (cluster === undefined) return risks;
  const leaves = (id: string): boolean => leaving.some((node) => node.id === id);
  const servers = await Promise.all(nodes.map(({ id }) => readApiServer(id, reader)));
  for (const endpoint of await listEndpoints(cluster, leaves, reader)) {
    const owners = targetsOf(endpoint).map((target) => ownersOf(target, servers));
    const isLost = owners.every((same) => same.length > 0 && same.every(({ id }) => leaves(id)));
    for (const server of isLost ? owners.flat() : []) {
      if (!open.some(({ id }) => id === server.id)) continue;
      risks.set(server.id, riskOf(cluster.id, endpoint, server));
    }
  }
  return risks;
}

/** The cluster, unless it is being deleted. Terraform does that by naming every machine. */
async function findLastingCluster(
  nodes: readonly Metadata[],
  reader: Reader,
): Promise<Metadata | undefined> {
  const labels = nodes[0]?.labels ?? {};
  const cluster = await reader.find(Cluster, labels[LABEL_CLUSTER] ?? "");
  const set = await reader.find(MachineSet, labels[LABEL_MACHINE_SET] ?? "");
  if (cluster?.metadata.phase !== "running" || set?.metadata.phase !== "running") return undefined;
  const isEmptied = sizeOf(set) === 0 && nodes.every(({ phase }) => phase !== "running");
  return isEmptied ? undefined : cluster.metadata;
}

/** The endpoint of new machines, and those that staying machines still have. */
async function listEndpoints(
  cluster: Metadata,
  leaves: (id: string) => boolean,
  reader: Reader,
): Promise<Set<Endpoint>> {
  const { endpoint } = settingsOf(cluster);
  const endpoints = new Set<Endpoint>();
  if (endpoint) endpoints.add({ endpointHost: hostOf(endpoint), endpointAddresses: [] });
  const labels = { [LABEL_CLUSTER]: cluster.id };
  for (const status of await reader.list(ClusterMachineConfigStatus, { labels })) {
    const running = runningFactsOf(status);
    // The server keeps the host entries of its own name up to date.
    if (running === undefined || running.endpointHost === CONTROL_PLANE_HOST) continue;
    const isDesired = running.endpointHost === hostOf(endpoint ?? "");
    if (isDesired || !leaves(status.metadata.id)) endpoints.add(running);
    await longLoops.pause();
  }
  return endpoints;
}

/** A VIP has no owner: it moves to another control plane, or to the successor of the only one. */
function ownersOf(target: string, servers: readonly ApiServer[]): ApiServer[] {
  if (servers.some(({ virtualIps }) => virtualIps.includes(target))) return [];
  return servers.filter(({ addresses, likelyHosts }) =>
    [...addresses, ...likelyHosts].includes(target)
  );
}

function riskOf(cluster: string, { endpointHost }: Endpoint, { id, name }: ApiServer): Risk {
  return {
    reason: RiskReason.EndpointRemoved(
      `the cluster's endpoint ${endpointHost} is the address of the control plane ${name}: without ` +
        "it, workers may not boot or join, and kubeconfigs with this address stop working",
    ),
    advice: `first give all machines another endpoint, such as with "${
      hostEntriesCommand(cluster)
    }"`,
    isCertain: false,
    change: id,
  };
}

const OF_CLUSTER = {
  nodes: many(MachineSetNode, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  statuses: unread(RUNNING_CONFIG_STATUSES),
  sources: ENDPOINT_REMOVAL_SOURCES,
};

/** For a Cluster: the risks of its stored removals and replacements. */
export const PENDING_ENDPOINT_REMOVALS: Input<TypesOf<typeof OF_CLUSTER>, LocatedRisk[]> = {
  mapped: mappedOf(OF_CLUSTER),
  async read(cluster, reader) {
    const nodes = await OF_CLUSTER.nodes.read(cluster, reader);
    const risks = await readEndpointRemovals(nodes.map(({ metadata }) => metadata), reader);
    return [...risks].map(([id, risk]) => ({ risk, machines: [id] }));
  },
};
