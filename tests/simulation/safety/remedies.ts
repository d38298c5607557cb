// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries out a remedy with the user's own commands, which tell the oracle what was asked for. The
 * drills run the same remedies through the CLI.
 *
 * The user declines a remedy that lifts a guard, or that reboots or erases a machine which could
 * work without that. Either would end an operation that the server has to end by itself.
 *
 * @module
 */

import { acknowledgementsOf } from "../../../cli/ctl/plan/change_set.ts";
import type { Obstacle, Remedy } from "../../../proto/gen/batuta/view_pb.ts";
import type { ManualStep } from "../../../resources/reasons/remedy.ts";
import { applyPlan } from "../server/client.ts";
import { finishHardwareWork } from "./events.ts";
import type { Machine } from "../world/machine.ts";
import { SET_SIZE } from "../world/profile.ts";
import type { Site } from "./site.ts";
import { CLUSTER } from "../world/world.ts";

/** A remedy, as the user reads it. */
interface Reading {
  /** The words after the name of the command. */
  readonly args: readonly string[];
  readonly machines: readonly Machine[];
  readonly problem: Pick<Obstacle, "code" | "reason">;
}

/** Does nothing if the step is impossible, or the user declines it. */
type Step = (site: Site, reading: Reading) => unknown;

const BOOT_DELAY_MS = 5_000;

const decline: Step = () => {};

function isLost({ isDead }: Machine, { problem }: Reading): boolean {
  return isDead || problem.code === "ConfigLost";
}

function powerCycle({ world, user }: Site, { machines }: Pick<Reading, "machines">): void {
  for (const machine of machines) {
    const hasLeftEtcd = machine.member !== undefined && !machine.isMember &&
      user.isStaying(machine);
    if (!(machine.isHung || hasLeftEtcd) || machine.stage === "off") continue;
    world.command("restart", machine.id);
    machine.cutPower(BOOT_DELAY_MS);
  }
}

async function endDrains({ user }: Site, { machines }: Pick<Reading, "machines">): Promise<void> {
  for (const machine of machines) if (user.wantsDrained(machine)) await user.withdraw(machine);
}

/** The server knows nothing of this: degraded volumes need enough nodes that work. */
async function repairStorage(site: Site): Promise<void> {
  const { world, user, membership } = site;
  if (world.volumes.every(({ degradedSinceMs }) => degradedSinceMs === undefined)) return;
  const machines = world.machines.filter(({ isControlPlane }) => !isControlPlane);
  await endDrains(site, { machines });
  for (const machine of machines) {
    const isNeeded = world.volumes.some(({ current, serving }) =>
      current.has(machine.id) && serving.every((node) => node === machine.id)
    );
    const isLeaving = user.nodeOf(machine) && !user.staying(false).includes(machine);
    if (isNeeded && isLeaving) await membership.keep(machine);
  }
  if (user.sizeOf(false) < SET_SIZE) await membership.scale(false, user.sizeOf(false) + 1);
}

function fixJob({ world }: Site): void {
  if (world.isJobFailing) world.command("repair the Job");
  world.isJobFailing = false;
}

const MANUAL_STEPS: Readonly<Record<ManualStep, Step>> = {
  powerOn: (site, { machines }) =>
    machines.some(({ isSwitchedOff }) => isSwitchedOff) && finishHardwareWork(site),
  powerCycle,
  async addMachine(site, reading) {
    if (!reading.machines.every((machine) => isLost(machine, reading))) return;
    await site.plugIn();
  },
  emptyDisk({ world }, { machines }) {
    for (const machine of machines) {
      const { isInstalled, all } = machine.disks;
      if (isInstalled || all.every(({ content }) => content === "nothing")) continue;
      world.command("empty the disks", machine.id);
      for (const disk of all) disk.content = "nothing";
      machine.cutPower(BOOT_DELAY_MS);
    }
  },
  freeDiskSpace: ({ world }) => world.databases.freeBytes.clear(),
  relaxPodDisruptionBudget(site) {
    for (const node of site.world.nodes.values()) node.isProtected = false;
    return repairStorage(site);
  },
  fixHealthCheck(site) {
    fixJob(site);
    return repairStorage(site);
  },
  // No fault of this simulation needs these.
  powerOff: decline,
  fixWorkload: decline,
  fixHook: decline,
  bootFromDisk: decline,
  fixEtcd: powerCycle,
  fixRegistry: decline,
  raiseEtcdQuota: decline,
  restoreAddress: decline,
  revertCommit: decline,
};

/** The user takes back only bad changes, and reboots that have stalled. */
const undo: Step = async (site, { args: [target], problem }) => {
  const { world, user } = site;
  if (target === `${CLUSTER}/talos`) return await user.upgrade();
  if (target === `${CLUSTER}/reboot`) {
    for (const machine of world.machines) {
      if (!user.wantsDrained(machine)) await user.withdraw(machine);
    }
    return;
  }
  const hasLostCanary = problem.reason.includes("only after another machine");
  if (user.patches.hasMistake || !hasLostCanary) return await user.patches.revert();
  // The change was not the cause, so the user makes it again, with another value.
  for (const kind of ["udev", "sysctl", "kubelet"] as const) {
    if (problem.reason.includes(kind)) await user.patches.change(kind);
  }
  if (problem.reason.includes("apiServer")) await user.patches.change("kube-apiserver");
};

const resume: Step = ({ user }, { args: [target, option], machines: [machine], problem }) => {
  // The lock of a machine that will come back stays, unless something waits for the lock itself.
  if (machine?.isDead === false && problem.code === "MachineDisconnected") return;
  if (machine !== undefined) return user.hold(machine, false);
  if (option === "--now") return user.openWindow();
  if (target === CLUSTER) return user.hold("pause", false);
  if (target === `${CLUSTER}/talos`) return user.hasBadVersion || user.retryUpgrade();
  return user.patches.hasMistake || user.retryPatches();
};

function erasing(command: "replaceDead" | "wipe"): Step {
  return async ({ user, membership }, reading) => {
    const [machine] = reading.machines;
    if (machine === undefined || reading.args.includes("--cancel")) return;
    if (!isLost(machine, reading) || !user.isStaying(machine)) return;
    await membership[command](machine);
  };
}

const COMMANDS: Readonly<Record<string, Step>> = {
  "rollout undo": undo,
  "rollout resume": resume,
  "rollout skip": decline,
  async "rollout approve"({ world, client }, { args, problem }) {
    if (problem.code !== "ConfigDrift") return;
    world.command("rollout approve", String(args));
    await client.insist((api) => applyPlan(api, acknowledgementsOf({ acceptRisk: [...args] })));
  },
  "cluster unlock": ({ user }) => user.hold("lock", false),
  "cluster window": ({ user }) => user.openWindow(),
  "cluster defragment": ({ user }, { args }) =>
    user.profile.hasAutomaticDefragmentation || user.defragment(args.includes("--now")),
  "cluster scale": ({ membership }, { args }) =>
    args.includes("--remove") ||
    membership.scale(args.includes("--control-planes"), Number(args.at(-1))),
  // The user has run the other forms already, as the report of the restore printed them.
  "cluster readopt": ({ backups }, { args }) =>
    args.includes("--install") && backups.readopt({ install: true }),
  "cluster set": decline,
  "cluster recover": decline,
  "machine reboot": powerCycle,
  "machine readmit": finishHardwareWork,
  "machine uncordon": endDrains,
  "machine return-to-service": endDrains,
  "machine replace": erasing("replaceDead"),
  "machine wipe": erasing("wipe"),
  async "machine release"({ user, membership, world }, { machines: [machine], problem }) {
    if (machine === undefined || user.isStaying(machine)) return;
    const blocksFullEtcd = world.databases.alarms.size > 0 &&
      problem.code === "EtcdMemberUnhealthy";
    if (machine.isDead || blocksFullEtcd) await membership.release(machine);
  },
};

const STEPS: ReadonlyMap<string, Step> = new Map(Object.entries({ ...MANUAL_STEPS, ...COMMANDS }));

/** Returns whether the user has run a command, or has plugged in a machine. */
export async function carryOut(
  site: Site,
  { action, args, machines }: Pick<Remedy, "action" | "args" | "machines">,
  problem: Reading["problem"],
): Promise<boolean> {
  const { world } = site;
  const name = action === "command" ? args.slice(0, 2).join(" ") : action;
  const step = STEPS.get(name);
  if (step === undefined) world.violate("advice", `the simulated user does not know "${name}"`);
  const countActs = (): number => world.commands + world.machines.length;
  const before = countActs();
  // Before an undo or a retry, the user rules out the other cause that the message names.
  if (name.startsWith("rollout") && problem.reason.includes("health check")) fixJob(site);
  await step?.(site, {
    args: args.slice(2),
    machines: machines.map((id) => world.machine(id)),
    problem,
  });
  return countActs() > before;
}
