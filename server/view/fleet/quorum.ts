// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges etcd's quorum from the stored statuses, for advice. Guards ask etcd itself. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import {
  etcdFaultOf,
  isEtcdMember,
  isEtcdRunning,
} from "../../../controllers/safety/etcd/etcd_health.ts";
import { isQuorum } from "../../../controllers/safety/etcd/quorum.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { memberStateOf } from "../../../resources/cluster/member_state.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { type FindMachine, isConnected, type Row } from "./row.ts";

interface Reader extends StateView {
  readonly findMachine: FindMachine;
}

/** A control plane that is a member of etcd. */
export interface Voter {
  readonly machine: Row;
  /** `unknown` includes a planned reboot. Without a quorum, a running member is `unhealthy`. */
  readonly health: "healthy" | "unhealthy" | "down" | "unknown";
}

/** The control planes of an etcd without a quorum. */
export interface QuorumLoss {
  readonly down: readonly Row[];
  readonly survivors: readonly Row[];
}

/** The members of a cluster's etcd. The machines that a restore has left out are none. */
export function listVoters(reader: Reader, cluster: string): Voter[] {
  const stale = peekResource(reader, EtcdRecoveryStatus, cluster)?.spec.stale ?? [];
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  return listResources(reader, ClusterMachineStatus, labels).flatMap((member): Voter[] => {
    const machine = reader.findMachine(member.metadata.id);
    const isMember = isEtcdMember(member) && memberStateOf(member) !== "departed";
    if (machine === undefined || !isMember || stale.includes(machine.id)) return [];
    if ((member.spec.isRemoved || !isConnected(machine)) && hasLeftEtcd(reader, member)) return [];
    if (isConnected(machine) && isEtcdRunning(member)) {
      return [{ machine, health: etcdFaultOf(member) === "" ? "healthy" : "unhealthy" }];
    }
    return [{ machine, health: staysDown(machine) ? "down" : "unknown" }];
  });
}

/** A restored server does not know of a removal since its backup, but etcd's list of members does. */
function hasLeftEtcd(
  reader: Reader,
  { metadata }: Resource<typeof ClusterMachineStatus>,
): boolean {
  const { members = [], error = "" } =
    peekResource(reader, EtcdRoster, metadata.labels[LABEL_MACHINE_SET] ?? "")?.spec ?? {};
  return error === "" && members.length > 0 &&
    members.every(({ machine }) => machine !== "" && machine !== metadata.id);
}

function staysDown({ isDown, state, flags }: Row): boolean {
  if (flags & MachineFlag.CONNECTED && flags & MachineFlag.READY) return false;
  return isDown === true || state === MachineState.NEEDS_YOU ||
    (flags & MachineFlag.OUT_OF_SERVICE) !== 0;
}

/** Whether a machine is known to be off, and not only unreachable. */
export function isPoweredOff({ cause }: Row): boolean {
  return cause?.code === MachineReason.MachinePoweredOff.code;
}

/**
 * A control plane that the server cannot reach may still vote. So a loss needs a survivor that
 * reports an unhealthy etcd, or enough machines that are known to be off.
 */
export function findQuorumLoss(reader: Reader, cluster: string): QuorumLoss | undefined {
  const voters = listVoters(reader, cluster);
  const withHealth = (wanted: Voter["health"]): Row[] =>
    voters.flatMap(({ machine, health }) => health === wanted ? machine : []);
  const breaksQuorum = ({ length }: readonly Row[]): boolean =>
    !isQuorum(voters.length - length, voters.length);
  const down = withHealth("down");
  // The only control plane of a cluster is its own cause.
  if (voters.length < 2 || !breaksQuorum(down)) return undefined;
  const isWitnessed = withHealth("unhealthy").length > 0 && withHealth("healthy").length === 0;
  if (!isWitnessed && !breaksQuorum(down.filter(isPoweredOff))) return undefined;
  const isPlanned = peekResource(reader, Cluster, cluster)?.metadata.phase !== "running" ||
    isRestoring(peekResource(reader, EtcdRecoveryStatus, cluster)?.spec.phase);
  if (isPlanned) return undefined;
  return {
    down,
    survivors: voters.flatMap(({ machine, health }) => health === "down" ? [] : machine),
  };
}

/** Whether etcd is known to have a quorum without this machine. */
export function hasQuorumWithout(reader: Reader, { id, cluster }: Row): boolean {
  const voters = listVoters(reader, cluster);
  const others = voters.filter(({ machine, health }) => machine.id !== id && health === "healthy");
  return isQuorum(others.length, voters.length);
}
