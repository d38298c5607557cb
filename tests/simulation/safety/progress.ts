// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The invariants of progress. Once the faults have stopped, the user does only what the reasons of
 * the server's waits advise, and everything that was asked for must then happen.
 *
 * @module
 */

import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { UNHEALTHY } from "../upgrade_systems.ts";
import { SET_SIZE } from "./cluster.ts";
import type { Parties } from "./events.ts";
import type { Machine } from "./machine.ts";

/** What a user does about a reason, for the machines that the wait is about or names. */
type Advice = (parties: Parties, named: readonly Machine[]) => unknown;

const revive: Advice = async ({ world, user }, named) => {
  for (const machine of named) {
    if (machine.isDead) await user.replace(machine);
    if (!machine.isHung || machine.stage === "off") continue;
    world.record("user: restart", machine.id);
    machine.cutPower(5_000);
  }
};

const reviveControlPlanes: Advice = (parties) =>
  revive(parties, parties.world.machines.filter(({ isControlPlane }) => isControlPlane));

const revertOrRevive: Advice = async (parties, named) => {
  await parties.user.revert();
  await rollBack(parties, named);
  await revive(parties, named);
};

/** The command refuses a locked cluster, and names the lock. */
const rollBack: Advice = async ({ user }) => {
  if (user.hasBadVersion) await user.hold("lock", false);
  await user.upgrade();
};

const endDrains: Advice = async ({ user }, named) => {
  for (const machine of named) {
    if (user.requestOf(machine) === Purpose.DRAIN) await user.withdraw(machine);
  }
};

/** The volumes need enough nodes that work. */
const repairStorage: Advice = async (parties) => {
  const { world, user } = parties;
  const workers = world.machines.filter(({ isControlPlane }) => !isControlPlane);
  if (world.volumes.every(({ degradedSinceMs }) => degradedSinceMs === undefined)) return;
  await endDrains(parties, workers);
  for (const machine of workers) {
    const isNeeded = world.volumes.some(({ current, serving }) =>
      current.has(machine.id) && serving.every((node) => node === machine.id)
    );
    if (isNeeded) await user.keep(machine);
  }
  await revertOrRevive(parties, workers);
  if (!user.hasClass && user.staying(false).length < SET_SIZE) await user.add(false);
};

const fixChecks: Advice = (parties, named) => {
  parties.world.isJobFailing = false;
  return repairStorage(parties, named);
};

const relaxBudgets: Advice = (parties, named) => {
  for (const node of parties.world.nodes.values()) node.isProtected = false;
  return repairStorage(parties, named);
};

const releaseDead: Advice = async ({ user }, named) => {
  for (const machine of named) if (machine.isDead) await user.release(machine);
};

/** By reason code, its `nextStep`. */
const ADVICE: Readonly<Record<string, Advice>> = {
  ClusterPaused: ({ user }) => user.hold("pause", false),
  ClusterLocked: ({ user }) => user.hold("lock", false),
  MachineLocked: async ({ user }, named) => {
    for (const machine of named) await user.hold(machine, false);
  },
  OutsideMaintenanceWindow: ({ user }) => user.openWindow(),
  MachineDisconnected: async (parties, named) => {
    // The command refuses what is locked, and names the lock.
    for (const machine of named.filter((each) => each.isDead && parties.user.isStaying(each))) {
      await parties.user.hold("lock", false);
      await parties.user.hold(machine, false);
    }
    await revive(parties, named);
  },
  MachineNotReady: revive,
  RepairAbandoned: revive,
  RebootStalled: async (parties, named) => {
    await revertOrRevive(parties, named);
    for (const machine of named) if (machine.isReady) await parties.user.withdraw(machine);
  },
  HealthGateFailed: revertOrRevive,
  RolloutStopped: revertOrRevive,
  TalosUpgradeFailed: (parties, named) =>
    parties.user.hasBadVersion ? rollBack(parties, named) : parties.user.retryUpgrade(),
  UpgradeNotPossible: ({ user }) =>
    !user.hasClass && user.staying(true).length < SET_SIZE && user.add(true),
  EtcdQuorumAtRisk: reviveControlPlanes,
  LastHealthyApiServer: reviveControlPlanes,
  RemovalBlocked: releaseDead,
  RemovalTimedOut: releaseDead,
  ControlPlaneRemovalStalled: releaseDead,
  DisruptionBudgetExhausted: async (parties, named) => {
    await endDrains(parties, named);
    await revertOrRevive(parties, named);
  },
  HealthCheckFailed: fixChecks,
  UpgradeCheckFailed: fixChecks,
  DrainBlockedByPDB: relaxBudgets,
  DrainTimedOut: relaxBudgets,
};

/** A revert must reach a broken machine even if the user leaves these waits alone. */
const NO_EXCUSE_FOR_A_REVERT = [
  "DisruptionBudgetExhausted",
  "HealthCheckFailed",
  "UpgradeCheckFailed",
  "DrainBlockedByPDB",
  "DrainTimedOut",
];

/** How long the user watches a wait before following its advice. */
function gracePeriodMs(code: string, { user }: Parties): number {
  if (code === "MachineNotReady" || code === "MachineDisconnected") {
    return user.hasRepair ? 240_000 : 60_000;
  }
  return code === "HealthCheckFailed" || code === "UpgradeCheckFailed" ? 90_000 : 15_000;
}

/** Follows the advice of a wait that has lasted. Returns whether it has. */
export async function followAdvice(
  parties: Parties,
  wait: ItemWait,
  ageMs: number,
): Promise<boolean> {
  const { code, id, reason } = wait;
  if (ageMs < gracePeriodMs(code, parties)) return false;
  if (NO_EXCUSE_FOR_A_REVERT.includes(code) && listUnreverted(parties).length > 0) return false;
  const words = new Set([id, ...reason.match(/\bm\d+\b/g) ?? []]);
  await ADVICE[code]?.(parties, parties.world.machines.filter((machine) => words.has(machine.id)));
  return true;
}

/** The machines that are broken by a change that the user has taken back. */
export function listUnreverted({ world, user }: Parties): Machine[] {
  if (user.badPatch !== undefined || user.hasBadVersion) return [];
  return world.machines.filter((machine) =>
    !machine.isDead && user.isStaying(machine) && machine.components?.isHealthy === false &&
    (machine.version === UNHEALTHY || machine.config?.includes("no-such-flag"))
  );
}

/** What has been asked for and has not happened. */
export function listUnfinished({ world, user }: Parties): string[] {
  const { machines, etcd, nodes, state } = world;
  const { config, version } = user;
  const isDrained = (id: string): boolean =>
    machines.some((each) => each.id === id && user.requestOf(each) === Purpose.DRAIN);
  const unfinished = machines.flatMap((machine) => {
    const { id, components, isControlPlane, isMember } = machine;
    const [entry, node] = [user.nodeOf(machine), nodes.get(id)];
    const problem = entry === undefined
      ? isMember && "is still in etcd" ||
        components !== undefined && !user.released.has(machine) && "is not wiped"
      : entry.phase !== "running" && "has not left" ||
        (machine.isDead || ANNOTATION_REPLACE in entry.annotations) && "is not replaced" ||
        !machine.config?.startsWith(config) && "lacks the configuration" ||
        (machine.version !== version || machine.installed !== version) && "lacks the version" ||
        (!components?.isHealthy || !machine.isReady) && "is not healthy" ||
        isControlPlane && !isMember && "is not in etcd" ||
        user.requestOf(machine) === Purpose.REBOOT && "has not finished its reboot" ||
        (isDrained(id) ? node?.pods.size && "is not drained" : node?.isCordoned && "is cordoned");
    return problem ? `${id} ${problem}` : [];
  });
  if (unfinished.length > 0) return unfinished;
  const isShort = user.hasClass && [true, false].some((set) => user.staying(set).length < SET_SIZE);
  return [
    ...isShort ? ["a set lacks a machine"] : [],
    ...etcd.takesMember ? [] : ["etcd has a member that does not vote"],
    ...listResources(state, MachineSetSlots).flatMap(({ spec }) => spec.slots)
      .map(({ machine }) => `${machine} keeps its slot`),
    ...listResources(state, MachineDisruption).filter(({ metadata }) => !isDrained(metadata.id))
      .map(({ metadata }) => `${metadata.id} keeps its grant`),
  ];
}
