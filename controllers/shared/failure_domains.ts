// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the failure domains of a cluster's machines from the state, so that a plan and a controller
 * see the same. As in the disruption budget, the label of a Node wins over that of its machine.
 *
 * @module
 */

import { type Found, lookup, type ReaderOf } from "../../lib/cosi/inputs.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { machineDomainOf } from "../../resources/cluster/failure_domains.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";

/** The types that {@linkcode readDomains} reads. */
export const DOMAIN_SOURCES = lookup(
  Cluster,
  ClusterMachineIdentity,
  KubernetesStatus,
  MachineStatus,
);

/** The failure domains of some machines. */
export interface Domains {
  readonly label: string;
  /** By UUID; empty if the domain is unknown. */
  readonly byMachine: ReadonlyMap<string, string>;
}

function createLookup(label: string, kubernetes: Found<typeof KubernetesStatus>) {
  const ofNodes = new Map(
    kubernetes?.spec.nodes.filter(({ failureDomain }) => failureDomain.startsWith(`${label}=`))
      .map(({ nodename, failureDomain }) => [nodename, failureDomain.slice(label.length + 1)]),
  );
  return (identity: Found<typeof ClusterMachineIdentity>, machine: Found<typeof MachineStatus>) =>
    ofNodes.get(identity?.spec.nodename ?? "") ||
    machineDomainOf(label, machine?.metadata.labels ?? {});
}

/** Absent if the cluster has no `failure-domain`. */
export async function readDomains(
  reader: ReaderOf<{ domains: typeof DOMAIN_SOURCES }>,
  cluster: string,
  machines: readonly { readonly id: string }[],
): Promise<Domains | undefined> {
  const label = settingsOf((await reader.find(Cluster, cluster))?.metadata).failureDomain;
  if (label === undefined) return undefined;
  const domainOf = createLookup(label, await reader.find(KubernetesStatus, cluster));
  const byMachine = new Map<string, string>();
  for (const { id } of machines) {
    const identity = await reader.find(ClusterMachineIdentity, id);
    byMachine.set(id, domainOf(identity, await reader.find(MachineStatus, id)));
  }
  return { label, byMachine };
}

/** The same, for code without inputs. */
export function peekDomains(
  state: StateView,
  cluster: string,
  machines: readonly { readonly id: string }[],
): Domains | undefined {
  const label = settingsOf(peekResource(state, Cluster, cluster)?.metadata).failureDomain;
  if (label === undefined) return undefined;
  const domainOf = createLookup(label, peekResource(state, KubernetesStatus, cluster));
  const byMachine = new Map(machines.map(({ id }) => [
    id,
    domainOf(
      peekResource(state, ClusterMachineIdentity, id),
      peekResource(state, MachineStatus, id),
    ),
  ]));
  return { label, byMachine };
}
