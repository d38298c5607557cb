// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the node name, node identity, addresses and etcd member ID of each cluster machine.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, many, one } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { formatIp } from "../../lib/lang/ip.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import {
  TalosEtcdMember,
  TalosIdentity,
  TalosNodename,
} from "../../resources/talos_cache/cluster.ts";
import { TalosNodeAddress } from "../../resources/talos_cache/network.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { localId } from "../machines/inventory/inventory.ts";

const INPUTS = {
  identities: many(TalosIdentity, LABEL_CACHED_MACHINE),
  etcdMembers: many(TalosEtcdMember, LABEL_CACHED_MACHINE),
  nodenames: many(TalosNodename, LABEL_CACHED_MACHINE),
  addresses: many(TalosNodeAddress, LABEL_CACHED_MACHINE),
  /** The stored values, which a machine keeps while it is down. */
  current: one(ClusterMachineIdentity),
};

/** The resources that the machine reported. */
export type IdentityFacts = FactsOf<typeof INPUTS>;

export function clusterMachineIdentityController(): Controller {
  return defineController({
    name: "cluster.ClusterMachineIdentityController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ClusterMachineIdentity,
    plan: planClusterMachineIdentity,
  });
}

/** Prefers reported values to stored ones. */
export function planClusterMachineIdentity(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { identities, etcdMembers, nodenames, addresses, current }: IdentityFacts,
): Plan<typeof ClusterMachineIdentity> {
  const nodeIdentity = identities[0]?.spec.nodeId ?? current?.spec.nodeIdentity ?? "";
  if (nodeIdentity === "") {
    return wait(ClusterReason.WaitingForDependency("the machine's node identity"));
  }
  const routed = addresses.find(({ metadata }) => localId(metadata.id) === "default");
  const ips = routed?.spec.addresses.map(({ ip }) => formatIp(ip)).filter((ip) => ip !== "");
  return {
    kind: "write",
    labels,
    spec: {
      nodeIdentity,
      etcdMemberId: memberId(etcdMembers[0]) ?? current?.spec.etcdMemberId ?? 0n,
      nodename: nodenames[0]?.spec.nodename ?? current?.spec.nodename ?? "",
      nodeIps: ips ?? current?.spec.nodeIps ?? [],
    },
  };
}

function memberId(member: Resource<typeof TalosEtcdMember> | undefined): bigint | undefined {
  const hex = member?.spec.memberId ?? "";
  return /^[0-9a-f]{1,16}$/.test(hex) ? BigInt(`0x${hex}`) : undefined;
}
