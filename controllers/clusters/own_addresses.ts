// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the list of the addresses at which workers reach their control planes without the server.
 *
 * Each change reaches every worker. So the list changes only with the membership, or when a ready
 * member has lost its address, and never because a machine is disconnected.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { canonicalAddress } from "../../lib/lang/ip.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { staysInCluster } from "../../resources/cluster/member_state.ts";
import { hasRemovalStarted } from "../../resources/cluster/node_removal.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { predictNodeIps } from "../safety/config_risk/node_addresses.ts";
import { summarize } from "../safety/config_risk/summary.ts";

/** Addresses by machine ID. */
export type OwnAddresses = Readonly<Record<string, string>>;

/** The types that {@linkcode listOwnAddresses} reads. */
export const OWN_ADDRESS_SOURCES = [ClusterMachineStatus, ClusterMachineConfig, MachineStatus];

/**
 * The next list. A control plane is dropped once its removal has started and a staying one is ready.
 *
 * @param nodes The MachineSetNodes of the control planes.
 */
export function listOwnAddresses(
  nodes: readonly Metadata[],
  stored: OwnAddresses,
  state: StateView,
): OwnAddresses {
  const members = nodes.flatMap((node) => {
    const { id } = node;
    const member = peekResource(state, ClusterMachineStatus, id);
    const ready = member?.spec.ready ?? false;
    const known = Object.hasOwn(stored, id) ? stored[id] : undefined;
    const address = known !== undefined && !ready ? known : selectAddress(id, known, ready, state);
    return address === undefined ? [] : {
      id,
      address,
      ready,
      isListed: known !== undefined,
      isLeaving: member !== undefined && !staysInCluster(member) || hasRemovalStarted(node),
    };
  });
  const staying = members.filter(({ isLeaving }) => !isLeaving);
  const listed = staying.some(({ ready }) => ready)
    ? staying
    : members.filter(({ isLeaving, isListed }) => !isLeaving || isListed || staying.length === 0);
  return Object.fromEntries(listed.map(({ id, address }) => [id, address]));
}

/** Selects as the kubelet does, which leaves out a VIP. A known address stays while it is eligible. */
function selectAddress(
  id: string,
  known: string | undefined,
  isReady: boolean,
  state: StateView,
): string | undefined {
  const reported = peekResource(state, MachineStatus, id)?.spec.network?.addresses ?? [];
  const ips = reported.flatMap((prefix) => canonicalAddress(prefix.replace(/\/.*/, "")) ?? []);
  if (isReady && ips.length <= 1) return ips[0] ?? known;
  const data = peekResource(state, ClusterMachineConfig, id)?.spec.data;
  const kept = ips.find((ip) => ip === known);
  if (!data?.length) return kept ?? ips[0];
  const { addressing } = summarize(data);
  // A machine that is not ready may not have the static addresses of its configuration yet.
  const select = (candidates: readonly string[]): string[] =>
    predictNodeIps(addressing, isReady ? addressing : undefined, candidates)
      .flatMap((ip) => canonicalAddress(ip) ?? []);
  if (kept !== undefined && select([kept]).includes(kept)) return kept;
  return select(reported)[0] ?? kept ?? ips[0];
}
