// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Warns of a change that stops the only API server that some workers know. Their Nodes become
 * NotReady, so Services lose all pods on them, although the cluster has other control planes.
 *
 * @module
 */

import { readApiServer } from "../../../controllers/safety/independence/api_servers.ts";
import { runningFactsOf } from "../../../controllers/safety/independence/boot_facts.ts";
import { checkBootEndpoint } from "../../../controllers/safety/independence/dependencies.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { hostEntriesCommand } from "../../../resources/risk/independence.ts";
import { changesToTypes, counted, type Effect, type PreviewContext, readerOf } from "./context.ts";
import { upgradesKubernetes } from "./drains.ts";

/** The warnings for these effects, and for a Kubernetes upgrade, which restarts every API server. */
export async function predictSoleEndpoints(
  context: PreviewContext,
  effects: readonly Effect[],
): Promise<Effect[]> {
  const { before } = context;
  const upgraded = changesToTypes(context, Cluster).map(({ ref }) => ref.id)
    .filter((id) => upgradesKubernetes(context, id));
  const stopping = effects.filter(({ disruption }) => disruption?.isControlPlane);
  const down = new Set(stopping.flatMap(({ machines = [] }) => machines));
  const warnings: Effect[] = [];
  for (const cluster of new Set([...stopping.map(({ ref }) => ref.id), ...upgraded])) {
    for (const id of listControlPlanes(before, cluster)) {
      if (!down.has(id) && !upgraded.includes(cluster)) continue;
      for (const text of await describeSoleEndpoint(before, cluster, id)) {
        warnings.push({ ref: refOf(Cluster, cluster), text: `In cluster ${cluster}, ${text}.` });
      }
    }
  }
  return warnings;
}

/** At most one warning, for the time in which a machine's API server is down. */
export async function describeSoleEndpoint(
  state: StateView,
  cluster: string,
  machine: string,
): Promise<string[]> {
  const ids = listControlPlanes(state, cluster);
  if (!ids.includes(machine)) return [];
  const apiServers = await Promise.all(ids.map((id) => readApiServer(id, readerOf(state))));
  const name = apiServers.find(({ id }) => id === machine)?.name ?? machine;
  const dependents = listResources(state, ClusterMachineConfigStatus, { [LABEL_CLUSTER]: cluster })
    .filter((status) => {
      const running = runningFactsOf(status);
      if (running === undefined) return false;
      const { message } = IndependenceReason.EndpointIsOneControlPlane(running.endpointHost, name);
      return checkBootEndpoint({ running, apiServers }).some((each) => each.message === message);
    });
  return dependents.length === 0 ? [] : [
    `the endpoint of ${counted(dependents)} leads only to ${name}, so without working discovery, ` +
    `Services lose all pods there while the API server of ${name} is down (to prevent that, ` +
    `first run "${hostEntriesCommand(cluster)}")`,
  ];
}

function listControlPlanes(state: StateView, cluster: string): string[] {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  return listResources(state, ClusterMachine, labels).map(({ metadata }) => metadata.id);
}
