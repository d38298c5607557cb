// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines to sample in the state, the open sessions and the node watches. @module */

import { instantMs, type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { ClusterWatches } from "../../../adapters/kubernetes/cluster_watches.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { OpenSessions } from "../../../talos/session.ts";
import type { Member, UsageSources } from "./sampler.ts";

/** Distinguishes a resource from an earlier resource with the same ID. */
function lifeOf({ created }: Metadata): string {
  return String(instantMs(created));
}

function asMember(metadata: Metadata): Member {
  const cluster = metadata.labels[LABEL_CLUSTER] ?? "";
  return {
    id: metadata.id,
    cluster,
    membership: `${cluster} ${lifeOf(metadata)}`,
    isControlPlane: LABEL_CONTROL_PLANE_ROLE in metadata.labels,
  };
}

/** Creates the sources. They open no session and make no call. */
export function createUsageSources(
  state: StateView,
  sessions: OpenSessions,
  watches: Pick<ClusterWatches, "findNode">,
): Omit<UsageSources, "recordVarUsage"> {
  const identityOf = (id: string) => peekResource(state, ClusterMachineIdentity, id)?.spec;
  return {
    clusters: () => state.snapshot(Cluster).map(({ metadata }) => metadata.id),
    countMembers: () => state.snapshot(ClusterMachine).length,
    lifeOf(cluster) {
      const stored = state.peek(refOf(Cluster, cluster));
      return stored && lifeOf(stored.metadata);
    },
    membersOf: (cluster) =>
      listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster })
        .map(({ metadata }) => asMember(metadata)),
    findMember(id) {
      const stored = state.peek(refOf(ClusterMachine, id));
      return stored && asMember(stored.metadata);
    },
    etcdMemberOf: (id) => identityOf(id)?.etcdMemberId,
    sourceOf({ id, cluster }) {
      const session = sessions.find(id);
      if (session === undefined || !peekResource(state, TalosSessionStatus, id)?.spec.connected) {
        return "The server is not connected to the machine's Talos API";
      }
      if (!session.isAuthenticated()) return "The machine is still in maintenance mode";
      const { network, hardware } = peekResource(state, MachineStatus, id)?.spec ?? {};
      return {
        client: session.machine,
        links: network?.networkLinks.map(({ linuxName }) => linuxName) ?? [],
        disks: hardware?.blockdevices.map(({ linuxName }) => linuxName) ?? [],
        maxPods: watches.findNode(cluster, identityOf(id)?.nodename ?? "")?.maxPods,
      };
    },
  };
}
