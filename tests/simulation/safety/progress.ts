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
import { UNHEALTHY } from "./versions.ts";
import { acknowledgementsOf } from "../../../cli/ctl/plan/change_set.ts";
import { SET_SIZE } from "./profile.ts";
import { idsIn, type Machine } from "./machine.ts";
import type { Site } from "./site.ts";
import { setOf } from "./world.ts";
import { applyPlan } from "./client.ts";

/** What a user does about a reason, for the machines that the wait is about or names. */
type Advice = (site: Site, named: readonly Machine[], message?: string) => unknown;

const revive: Advice = async ({ world, user, membership }, named) => {
  for (const machine of named) {
    if (machine.isDead) await membership.replaceDead(machine);
    const hasLeftEtcd = machine.member !== undefined && !machine.isMember &&
      user.isStaying(machine);
    if (!(machine.isHung || hasLeftEtcd) || machine.stage === "off") continue;
    world.record("user: restart", machine.id);
    machine.cutPower(5_000);
  }
};

const reviveControlPlanes: Advice = (site) =>
  revive(site, site.world.machines.filter(({ isControlPlane }) => isControlPlane));

const revertOrRevive: Advice = async (site, named) => {
  await site.user.patches.revert();
  await rollBack(site, named);
  await revive(site, named);
};

/** If the change was not the cause and its canary has left, the user makes it again, with another value. */
const correctChange: Advice = async (site, named, message = "") => {
  const { patches } = site.user;
  if (patches.hasMistake || !message.includes("only after another machine")) {
    return await revertOrRevive(site, named);
  }
  for (const kind of ["udev", "sysctl", "kubelet"] as const) {
    if (message.includes(kind)) await patches.change(kind);
  }
  if (message.includes("apiServer")) await patches.change("kube-apiserver");
};

const acknowledgeRisk: Advice = async ({ world, client }, _named, message = "") => {
  const acceptRisk = message.match(/(?<=risk acknowledge )[\w-]+/g);
  if (acceptRisk === null) return;
  world.command("risk acknowledge", String(acceptRisk));
  await client.insist((api) => applyPlan(api, acknowledgementsOf({ acceptRisk })));
};

/** The user repairs the Job of a health check only if a message names a health check. */
function fixNamedJob({ world }: Site, message = ""): void {
  if (message.includes("health check")) world.isJobFailing = false;
}

const revertOrRetry: Advice = (site, _named, message) => {
  const { user } = site;
  fixNamedJob(site, message);
  return user.patches.hasMistake ? user.patches.revert() : user.retryPatches();
};

/** The command refuses a locked cluster, and names the lock. */
const rollBack: Advice = async ({ user }) => {
  if (user.hasBadVersion) await user.hold("lock", false);
  await user.upgrade();
};

const endDrains: Advice = async ({ user }, named) => {
  for (const machine of named) {
    if (user.wantsDrained(machine)) await user.withdraw(machine);
  }
};

async function refill({ user, membership }: Site, isControlPlane: boolean): Promise<void> {
  const size = user.sizeOf(isControlPlane);
  if (size < SET_SIZE) await membership.scale(isControlPlane, size + 1);
}

/** The volumes need enough nodes that work. */
const repairStorage: Advice = async (site) => {
  const { world, user } = site;
  const workers = world.machines.filter(({ isControlPlane }) => !isControlPlane);
  if (world.volumes.every(({ degradedSinceMs }) => degradedSinceMs === undefined)) return;
  await endDrains(site, workers);
  for (const machine of workers) {
    const isNeeded = world.volumes.some(({ current, serving }) =>
      current.has(machine.id) && serving.every((node) => node === machine.id)
    );
    if (isNeeded && user.nodeOf(machine) && !user.staying(false).includes(machine)) {
      await site.membership.keep(machine);
    }
  }
  await revertOrRevive(site, workers);
  await refill(site, false);
};

const fixChecks: Advice = (site, named) => {
  site.world.isJobFailing = false;
  return repairStorage(site, named);
};

const relaxBudgets: Advice = (site, named) => {
  for (const node of site.world.nodes.values()) node.isProtected = false;
  return repairStorage(site, named);
};

const releaseDead: Advice = async ({ user, membership }, named) => {
  for (const machine of named) {
    if (machine.isDead && !user.isStaying(machine)) await membership.release(machine);
  }
};

/** The user saves the data of a new machine, and erases its disks by hand. */
const emptyDisks: Advice = ({ world }, named) => {
  for (const machine of named) {
    if (
      machine.disks.isInstalled || machine.disks.all.every(({ content }) => content === "nothing")
    ) continue;
    world.command("empty the disks", machine.id);
    for (const disk of machine.disks.all) disk.content = "nothing";
    machine.cutPower(5_000);
  }
};

/** By reason code, its `nextStep`. */
const ADVICE: Readonly<Record<string, Advice>> = {
  ClusterPaused: ({ user }) => user.hold("pause", false),
  ClusterLocked: ({ user }) => user.hold("lock", false),
  MachineLocked: async ({ user }, named) => {
    for (const machine of named) await user.hold(machine, false);
  },
  OutsideMaintenanceWindow: ({ user }) => user.openWindow(),
  MachineDisconnected: async (site, named) => {
    // The command refuses what is locked, and names the lock.
    for (const machine of named.filter((each) => each.isDead && site.user.isStaying(each))) {
      await site.user.hold("lock", false);
      await site.user.hold(machine, false);
    }
    await revive(site, named);
  },
  NoInstallDisk: emptyDisks,
  InstallDiskHasData: emptyDisks,
  MachineSetOversized: async ({ user, membership }) => {
    for (const set of [true, false]) {
      const staying = user.staying(set);
      if (staying.length <= user.sizeOf(set)) continue;
      for (const key of ["lock", ...staying] as const) await user.hold(key, false);
      await membership.scale(set, user.sizeOf(set));
    }
  },
  MachineNotReady: revive,
  RepairAbandoned: revive,
  RebootStalled: async (site, named) => {
    await revertOrRevive(site, named);
    for (const machine of named) if (machine.isReady) await site.user.withdraw(machine);
  },
  ConfigLost: async ({ user, membership }, named) => {
    await user.unlockAll();
    for (const machine of named) if (user.isStaying(machine)) await membership.wipe(machine);
  },
  ConfigDrift: acknowledgeRisk,
  ChangeFailedOnCanary: correctChange,
  PatchSuspected: revertOrRevive,
  MachineOutOfService: endDrains,
  PatchHeld: revertOrRetry,
  PatchRolledBack: revertOrRetry,
  RollbackProposed: revertOrRetry,
  EtcdNoSpace: ({ user }) => user.profile.hasAutomaticDefragmentation || user.defragment(false),
  EtcdDiskTooFull: ({ world }) => world.databases.freeBytes.clear(),
  EtcdMemberUnhealthy: async (site, named, message = "") => {
    await reviveControlPlanes(site, named);
    const stuck = named.find(({ id }) => message.includes(`"batuta ctl machine release ${id}"`));
    if (stuck !== undefined) await site.membership.release(stuck);
  },
  InstallationNotConfirmed: ({ backups }) => backups.readopt({ install: true }),
  HealthGateFailed: (site, named, message) => {
    fixNamedJob(site, message);
    return revertOrRevive(site, named);
  },
  RolloutStopped: revertOrRevive,
  TalosUpgradeFailed: (site, named) =>
    site.user.hasBadVersion ? rollBack(site, named) : site.user.retryUpgrade(),
  UpgradeNotPossible: (site) => refill(site, true),
  EtcdMemberWithoutMachine: async ({ user }, _named, message = "") => {
    if (message.includes("is paused")) await user.hold("pause", false);
    if (message.includes("is locked")) await user.hold("lock", false);
  },
  EtcdQuorumAtRisk: reviveControlPlanes,
  LastHealthyApiServer: reviveControlPlanes,
  WaitingForRestoreCheck: releaseDead,
  RemovalBlocked: releaseDead,
  RemovalTimedOut: releaseDead,
  ControlPlaneRemovalStalled: releaseDead,
  DisruptionBudgetExhausted: async (site, named) => {
    await endDrains(site, named);
    await revertOrRevive(site, named);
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
function gracePeriodMs(code: string, { user }: Site): number {
  if (code === "MachineNotReady" || code === "MachineDisconnected") {
    return user.profile.hasRepair ? 240_000 : 60_000;
  }
  if (code === "EtcdNoSpace" || code === "ChangeFailedOnCanary") return 120_000;
  return code === "HealthCheckFailed" || code === "UpgradeCheckFailed" ? 90_000 : 15_000;
}

/** Follows the advice of a wait that has lasted. Returns whether it has. */
export async function followAdvice(
  site: Site,
  wait: Pick<ItemWait, "code" | "id" | "reason">,
  ageMs: number,
): Promise<boolean> {
  const { code, id, reason } = wait;
  if (ageMs < gracePeriodMs(code, site)) return false;
  if (NO_EXCUSE_FOR_A_REVERT.includes(code) && listUnreverted(site).length > 0) return false;
  const words = new Set([id, ...idsIn(reason)]);
  await ADVICE[code]?.(
    site,
    site.world.machines.filter((machine) => words.has(machine.id)),
    reason,
  );
  return true;
}

/** The machines that are broken by a change that the user has taken back. */
export function listUnreverted({ world, user }: Site): Machine[] {
  if (user.patches.hasMistake || user.hasBadVersion) return [];
  return world.machines.filter((machine) =>
    !machine.isDead && user.isStaying(machine) && machine.components?.isHealthy === false &&
    (machine.version === UNHEALTHY || machine.config?.text.includes("no-such-flag"))
  );
}

/** What has been asked for and has not happened. */
export function listUnfinished({ world, user, ledger }: Site): string[] {
  const { machines, etcd, nodes, state } = world;
  const { version } = user;
  const addresses = String(user.staying(true).map(({ address }) => address).sort());
  const lacksAddresses = ({ isControlPlane, config }: Machine): boolean =>
    world.profile.hasAddressList && !isControlPlane &&
    String(config?.hostEntries.toSorted()) !== addresses;
  const isDrained = (id: string): boolean =>
    machines.some((each) => each.id === id && user.wantsDrained(each));
  const unfinished = machines.flatMap((machine) => {
    const { id, components, isControlPlane, isMember } = machine;
    const [entry, node] = [user.nodeOf(machine), nodes.get(id)];
    const problem = entry === undefined
      ? isMember && "is still in etcd" ||
        components !== undefined && !user.released.has(machine) && !machine.isScrapped &&
          "is not wiped"
      : entry.phase !== "running" && "has not left" ||
        (machine.isDead || ANNOTATION_REPLACE in entry.annotations) && "is not replaced" ||
        !user.patches.areAppliedTo(machine) && "lacks the configuration" ||
        lacksAddresses(machine) && "lacks the addresses of its control planes" ||
        machine.isRefused && "is not admitted" ||
        (machine.version !== version || machine.installed !== version) && "lacks the version" ||
        (!components?.isHealthy || !machine.isReady) && "is not healthy" ||
        isControlPlane && !isMember && "is not in etcd" ||
        user.requestOf(machine) === Purpose.REBOOT && "has not finished its reboot" ||
        (isDrained(id) ? node?.pods.size && "is not drained" : node?.isCordoned && "is cordoned");
    return problem ? `${id} ${problem}` : [];
  });
  if (unfinished.length > 0) return unfinished;
  const misfits = [true, false].filter((set) => user.staying(set).length !== user.sizeOf(set));
  return [
    ...ledger.due.map((id) => `${id} was named for removal, and stays`),
    ...misfits.map((set) => `${setOf(set)} does not have its size`),
    ...machines.filter((each) => each.isProvided && !each.isDead && !user.nodeOf(each)).map((
      { id },
    ) => `${id} is not destroyed`),
    ...world.databases.alarms.keys().map((alarm) => `etcd has the alarm ${alarm}`),
    ...etcd.takesMember ? [] : ["etcd has a member that does not vote"],
    ...listResources(state, MachineSetSlots).flatMap((
      { spec },
    ) => [...spec.slots.map(({ machine }) => machine), ...spec.reboots])
      .map((machine) => `${machine} keeps its slot`),
    ...listResources(state, MachineDisruption).filter(({ metadata }) => !isDrained(metadata.id))
      .map(({ metadata }) => `${metadata.id} keeps its grant`),
  ];
}
