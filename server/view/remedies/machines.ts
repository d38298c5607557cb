// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a machine that is down, or that the server refuses. @module */

import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdRecoveryStatus, isRecovering } from "../../../resources/backup/etcd_recovery.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { sh } from "../../../lib/base/shell.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { EtcdDatabaseStatus, refusesWrites } from "../../../resources/cluster/etcd_database.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { BOOT_TIMEOUT_MS } from "../../../resources/machine/machine_state.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { subcommandToEndDrain } from "../../../resources/maintenance/drains.ts";
import { outOfServiceOf } from "../../../resources/maintenance/out_of_service.ts";
import {
  commandRemedy,
  type Loss,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { queuedRollouts } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { isQuorum } from "../../../controllers/safety/etcd/quorum.ts";
import { findQuorumLoss, hasQuorumWithout, isPoweredOff, listVoters } from "../fleet/quorum.ts";
import { hasCancelableRemoval, isConnected, type Row } from "../fleet/row.ts";
import { replaceMachines } from "./membership.ts";
import { MAX_COMMANDS, namesOf, type Situation } from "./situation.ts";
import { adviseDiagnosed } from "./diagnosed.ts";
import { fixFailedChecks } from "./failed_checks.ts";
import { restoreOnlyControlPlane } from "./control_planes.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";

/** A Node stays ready for about a minute after its machine has died. */
const NODE_GRACE_MS = 2 * 60_000;

function isDown(machine: Row): boolean {
  return !isConnected(machine) || !(machine.flags & MachineFlag.READY);
}

/** Every way to end the outage of those machines that are down. */
export async function repairMachines(situation: Situation): Promise<Remedy[]> {
  const down = { ...situation, machines: situation.machines.filter(isDown) };
  const { remedies, notRebooted, notReplaced } = adviseDiagnosed(down);
  const without = (some: readonly Row[]): Row[] =>
    down.machines.filter((machine) => some.every(({ id }) => id !== machine.id));
  const lost = without(notReplaced).filter(({ flags, cause }) =>
    !(flags & MachineFlag.OUT_OF_SERVICE) && cause?.code !== MachineReason.MachineRebooting.code
  );
  return [
    ...powerOn(down),
    ...fixFailedChecks({
      ...situation,
      machines: situation.machines.filter((one) => !isDown(one)),
    }),
    ...remedies,
    ...restart({ ...down, machines: without(notRebooted) }),
    ...skipWorkers(down),
    ...await replaceMachines({ ...down, machines: lost }),
    ...restoreOnlyControlPlane({ ...down, machines: lost }),
  ];
}

/** The same for the control planes, unless they are only rebooting. */
export function repairControlPlanes(situation: Situation): Promise<Remedy[]> {
  const machines = listVoters(situation.reader, situation.cluster)
    .flatMap(({ machine, health }) => health === "unknown" ? [] : machine);
  return repairMachines({ ...situation, machines });
}

/** Brings disconnected machines back. */
export function powerOn({ reader, machines }: Pick<Situation, "reader" | "machines">): Remedy[] {
  const away = machines.filter((machine) => !isConnected(machine));
  if (away.length === 0) return [];
  const names = namesOf(...away);
  const description =
    away.every((machine) => !isPoweredOff(machine) && hasReadyNode(reader, machine))
      ? `Restore the network between ${names} and the server, also for WireGuard's UDP port. ` +
        "Kubernetes still gets heartbeats from there, so the pods run."
      : `Power on ${names}, or restore the network connection.` +
        (away.every(isPoweredOff) ? "" : " If only that is lost, the pods still run.");
  return [manualRemedy(description, "powerOn", lossOfReturn(reader, away), away)];
}

/** A leaving machine, and a control plane that a restore has left out, are wiped when they answer. */
function lossOfReturn(reader: Situation["reader"], machines: readonly Row[]): Loss {
  const leaving = machines.filter((machine) => awaitsWipe(reader, machine));
  const stale = machines.filter((machine) => !leaving.includes(machine)).filter(
    ({ id, cluster }) => {
      const recovery = peekResource(reader, EtcdRecoveryStatus, cluster);
      return recovery?.spec.stale.includes(id) ||
        isRecovering(recovery) && recovery?.spec.without.includes(id);
    },
  );
  const unless = leaving.every(hasCancelableRemoval) ? ", unless you cancel that first" : "";
  const loses = [
    stale.length > 0 && `/var on ${namesOf(...stale)}, which is wiped with the old etcd data`,
    leaving.length > 0 && `/var on ${namesOf(...leaving)}, which the removal then wipes${unless}`,
  ].filter(Boolean).join("; ");
  return loses === "" ? NO_LOSS : { loss: "disk", loses };
}

function awaitsWipe(reader: Situation["reader"], { id, cluster }: Row): boolean {
  const owner = peekResource(reader, Cluster, cluster)?.metadata;
  if (owner?.phase === "tearingDown") return !isDetaching(owner);
  return peekResource(reader, MachineSetNode, id)?.metadata.phase === "tearingDown" ||
    peekResource(reader, ClusterMachineStatus, id)?.spec.isRemoved === true;
}

/** The stored Nodes are current only while the Kubernetes API answers, and etcd takes writes. */
function hasReadyNode(reader: Situation["reader"], { id, cluster, sinceMs }: Row): boolean {
  if (reader.nowMs - sinceMs < NODE_GRACE_MS) return false;
  if (!peekResource(reader, ClusterStatus, cluster)?.spec.kubernetesAPIReady) return false;
  if (refusesWrites(peekResource(reader, EtcdDatabaseStatus, cluster))) return false;
  const name = peekResource(reader, ClusterMachineStatus, id)?.metadata.labels[LABEL_NODE_NAME];
  const nodes = peekResource(reader, KubernetesStatus, cluster)?.spec.nodes ?? [];
  return nodes.some(({ nodename, ready }) => nodename === name && ready);
}

type Restarted = Pick<Situation, "reader" | "cluster" | "machines">;

/** A member that the server cannot reach may still vote, so the others must be known to suffice. */
function lossOfRestart({ reader, cluster, machines }: Restarted): Loss {
  const voters = listVoters(reader, cluster);
  const others = voters.filter(({ machine }) => machines.every(({ id }) => id !== machine.id));
  const healthy = others.filter(({ health }) => health === "healthy");
  const mayStopEtcd = others.length < voters.length && !isQuorum(healthy.length, voters.length) &&
    findQuorumLoss(reader, cluster) === undefined;
  const api = mayStopEtcd ? "; etcd and the Kubernetes API may be down until the boot ends" : "";
  const loses = `the pods on ${namesOf(...machines)}, which stop without a drain${api}`;
  return { loss: "availability", loses };
}

/** Restarts machines without a call to them. */
export function powerCycle(situation: Restarted): Remedy[] {
  const { machines } = situation;
  if (machines.length === 0) return [];
  const description = `Power-cycle ${namesOf(...machines)}.`;
  return [manualRemedy(description, "powerCycle", lossOfRestart(situation), machines)];
}

/** For control planes whose addresses differ from those of their etcd members. */
export function restoreAddress(situation: Situation): Remedy[] {
  const { reader, cluster, machines } = situation;
  const reboots = machines.slice(0, MAX_COMMANDS)
    .map(({ id }) => ` Run \`${sh`batuta ctl machine reboot ${id} --force --no-wait`}\`.`);
  const description = `Give the machine its former address, and reboot it.${reboots.join("")}`;
  const restore = manualRemedy(description, "restoreAddress", lossOfRestart(situation), machines);
  const voters = listVoters(reader, cluster);
  const working = voters.filter(({ health }) => health === "healthy" || health === "unknown");
  if (voters.length === 0 || isQuorum(working.length, voters.length)) return [restore];
  const recovery = "Only if the former addresses cannot come back, recover etcd with " +
    `\`${sh`batuta ctl cluster recover ${cluster}`}\`.`;
  const loses = "the writes that had not reached the member that etcd is recovered from, " +
    "and /var with its local volumes on every control plane";
  const all = voters.map(({ machine }) => machine);
  return [restore, manualRemedy(recovery, "manual", { loss: "data", loses }, all)];
}

/**
 * Restarts one connected machine, unless etcd's quorum depends on it. Two control planes never keep
 * their quorum in a reboot, so waiting gains nothing once both etcd members are healthy.
 */
export function restart({ reader, machines, cluster }: Situation): Remedy[] {
  const voters = listVoters(reader, cluster);
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const planes = listResources(reader, ClusterMachineStatus, labels).filter(staysInCluster)
    .filter(({ metadata }) => !isKeptFromJoining(reader, metadata.id));
  const isHealthyPair = planes.length <= 2 && voters.length === 2 &&
    voters.every(({ health }) => health === "healthy");
  const isNeeded = (machine: Row): boolean => {
    const isVoting = voters.some((one) =>
      one.machine.id === machine.id && one.health === "healthy"
    );
    return isVoting && voters.length > 1 && !isHealthyPair && !hasQuorumWithout(reader, machine);
  };
  const machine = machines.find((each) =>
    isConnected(each) && !isNeeded(each) && listJoinBlockers(reader, each.id).length === 0
  );
  if (machine === undefined) return [];
  const restarted = { reader, cluster, machines: [machine] };
  const reboot = commandRemedy(
    `Reboot ${namesOf(machine)}.`,
    ["machine", "reboot", machine.id, "--force"],
    lossOfRestart(restarted),
    [machine],
  );
  const checks = checkSilent(restarted);
  return [...checks.length > 0 ? checks : [reboot], ...powerCycle(restarted)];
}

/** The reason codes that hold a new machine in maintenance mode. Its own reboot ends none of them. */
function listJoinBlockers(reader: Situation["reader"], id: string): string[] {
  if (!peekResource(reader, MachineStatus, id)?.spec.maintenance) return [];
  return listResources(reader, ControllerWait, { [LABEL_ITEM_ID]: id })
    .flatMap(({ spec }) => spec.severity === "blocked" ? spec.code : []);
}

/** Whether a new machine waits for a broken member, whose repair then cannot wait for it. */
function isKeptFromJoining(reader: Situation["reader"], id: string): boolean {
  return listJoinBlockers(reader, id).includes(RolloutReason.RolloutStopped.code);
}

/** A Talos API that does not answer is no evidence that its machine needs a reboot. */
export function checkSilent({ reader, machines }: Restarted): Remedy[] {
  const silent = machines.filter(({ id }) =>
    peekResource(reader, ClusterMachineStatus, id)?.spec.silentSince
  );
  if (silent.length === 0) return [];
  const description = `Check the power, the console and the network of ${namesOf(...silent)}. ` +
    "The Talos API does not answer, but pods may still be running there.";
  return [manualRemedy(description, "restoreNetwork", NO_LOSS, silent)];
}

/** Lets a rollout continue without a worker that is down. One that is only drained keeps its slot. */
export function skipWorkers({ reader, machines, cluster }: Situation): Remedy[] {
  const workers = machines.filter(isDown).filter(({ flags }) =>
    !(flags & (MachineFlag.CONTROL_PLANE | MachineFlag.LOCKED))
  )
    .filter(({ id }) => !peekResource(reader, ClusterMachineStatus, id)?.spec.isRemoved)
    .filter(({ id }) => peekResource(reader, MachineSetNode, id)?.metadata.phase !== "tearingDown");
  if (workers.length === 0) return [];
  const skipped = new Set(machines.map(({ id }) => id));
  const hasQueue = listResources(reader, MachineRolloutStatus, { [LABEL_CLUSTER]: cluster })
    .some(({ metadata, spec }) => !skipped.has(metadata.id) && queuedRollouts(spec).length > 0);
  if (!hasQueue) return [];
  return workers.slice(0, MAX_COMMANDS).map((machine) => {
    const name = namesOf(machine);
    const loses =
      `the changes of ${name} until you resume it; another machine may go down beside it`;
    const args = ["rollout", "skip", machine.id];
    return commandRemedy(`Continue the rollout without ${name}.`, args, {
      loss: "availability",
      loses,
    }, [machine]);
  });
}

/** A machine that has died in its reboot looks like a slow one until its timeout. */
export function adviseLostReboot(situation: Situation): Remedy[] {
  const away = { ...situation, machines: situation.machines.filter((one) => !isConnected(one)) };
  return [...powerOn(away), ...skipWorkers(away)].map((remedy) => ({
    ...remedy,
    description: `${remedy.description} Do this only if the console shows no boot.`,
  }));
}

/** Ends the drains that users have requested. */
export function endDrains({ reader, machines }: Situation): Remedy[] {
  const drained = machines.filter(({ flags }) =>
    flags & (MachineFlag.DRAIN_REQUESTED | MachineFlag.OUT_OF_SERVICE)
  );
  const commands = drained.slice(0, MAX_COMMANDS).flatMap((machine) => {
    if (outOfServiceOf(peekResource(reader, DisruptionRequest, machine.id))?.isReturning) {
      return isConnected(machine) ? awaitReturn(machine) : [];
    }
    const subcommand = subcommandToEndDrain(peekResource(reader, ClusterMachineStatus, machine.id));
    const description = `Let ${namesOf(machine)} run pods again, when its maintenance is over.`;
    return commandRemedy(description, ["machine", subcommand, machine.id], NO_LOSS, [machine]);
  });
  return [...powerOn({ reader, machines: drained }), ...commands];
}

/** A machine that a user has returned to service needs no second command. */
function awaitReturn(machine: Row): Remedy {
  const description = `Wait until ${namesOf(machine)} is ready. If it is not ${
    BOOT_TIMEOUT_MS / 60_000
  } minutes after its return to service, it counts as a fault, and its remedies are listed here.`;
  return manualRemedy(description, "manual", NO_LOSS, [machine]);
}

/** Confirms the new UUID of a member. */
export function confirmHardware({ reader, ref: { id } }: Situation): Remedy[] {
  const uuid = peekResource(reader, Link, id)?.spec.claimants.at(-1)?.uuid;
  if (uuid === undefined) return [];
  return [commandRemedy(
    "Confirm the new hardware, if you have moved the disk.",
    ["machine", "readmit", id, "--as", uuid],
    { loss: "protection", loses: "no data, but the new hardware gets the member's disk keys" },
    [{ id }],
  )];
}

/** Leaves out the machines that have only one disk. */
export function selectInstallDisk(
  { reader, machines }: Situation,
  { description }: DeclaredRemedy,
): Remedy[] {
  const withChoice = machines.filter(({ id }) =>
    !peekResource(reader, MachineInstallDiskStatus, id)?.spec.choice?.isOnlyDisk
  );
  if (machines.length > 0 && withChoice.length === 0) return [];
  return [manualRemedy(description, "manual", NO_LOSS, withChoice)];
}

/** For a machine whose disks all hold data. */
export function emptyDisk({ machines }: Situation): Remedy[] {
  if (machines.length === 0) return [];
  const description = `Give ${namesOf(...machines)} an empty disk: add one, or save and erase one.`;
  return [
    manualRemedy(description, "emptyDisk", {
      loss: "disk",
      loses: "the content of a disk that you erase",
    }, machines),
  ];
}
