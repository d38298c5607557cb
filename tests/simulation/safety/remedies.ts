// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries out the remedies that `explain` prints. Commands run as printed, through the real CLI.
 *
 * The user declines a remedy that lifts a guard, or that reboots or erases a machine which could
 * work without that. Either would end an operation that the server has to end by itself.
 *
 * @module
 */

import type { ManualStep, Remedy } from "../../../resources/reasons/remedy.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { idsIn, type Machine } from "../world/machine.ts";
import { SET_SIZE } from "../world/profile.ts";
import { CLUSTER } from "../world/world.ts";
import { correctClock } from "./clock_skew.ts";
import type { Hold } from "./holds.ts";
import type { Site } from "./site.ts";

/** A problem in the output of `explain -o json`. */
export interface Problem {
  readonly code: string;
  readonly severity: string;
  readonly reason: string;
  readonly remedies: readonly Remedy[];
}

/** A remedy, as the user reads it. */
interface Reading<M = Machine> extends Pick<Remedy, "action" | "args"> {
  readonly command?: string;
  readonly machines: readonly M[];
  readonly problem: Pick<Problem, "code" | "reason">;
  /** No other remedy of any problem is possible. */
  readonly isLastResort?: boolean;
}

/** Does nothing if the step is impossible, or the user declines it. */
type Step = (site: Site, reading: Reading) => unknown;

const BOOT_DELAY_MS = 5_000;

/** The user resumes a stopped staged upgrade this often, and then undoes it. */
const STAGED_ATTEMPTS = 3;

/** With these problems, the user also undoes a good change if nothing else helps. */
const FAILED_CHANGES = [
  "ChangeFailedOnCanary",
  "KubernetesUpgradeFailed",
  "PatchSuspected",
  "RebootStalled",
  "StagedUpgradeStopped",
  "UpgradeNotPossible",
];

/** The user approves only what no guard could decide. */
const APPROVED = [
  "ChangeUntested",
  "ConfigDrift",
  "DeletionProtected",
  "StagedUpgradeNeedsApproval",
];

const decline: Step = () => {};

function run({ user }: Site, { args }: Pick<Reading, "args">): Promise<boolean> {
  return user.run(args.slice(0, 2).join(" "), args);
}

function isLost({ isDead }: Machine, { problem }: Reading): boolean {
  return isDead || problem.code === "ConfigLost";
}

function needsRestart({ user }: Site, machine: Machine): boolean {
  const hasLeftEtcd = machine.member !== undefined && !machine.isMember && user.isStaying(machine);
  return (machine.isHung || hasLeftEtcd) && machine.stage !== "off";
}

function powerCycle(site: Site, { machines }: Pick<Reading, "machines">): void {
  for (const machine of machines.filter((each) => needsRestart(site, each))) {
    site.world.command("restart", machine.id);
    machine.cutPower(BOOT_DELAY_MS);
  }
}

/** A remedy that names no machine means all of them. */
function powerOn({ world }: Site, { machines }: Pick<Reading, "machines">): void {
  for (
    const machine of (machines.length > 0 ? machines : world.machines).filter(({ isSwitchedOff }) =>
      isSwitchedOff
    )
  ) {
    world.command("switch on", machine.id);
    machine.switchOn();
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
  powerOn(site, { machines });
  for (const machine of machines) {
    const isNeeded = world.volumes.some(({ current, serving }) =>
      current.has(machine.id) && serving.every((node) => node === machine.id)
    );
    const isLeaving = user.nodeOf(machine) && !user.staying(false).includes(machine);
    if (isNeeded && isLeaving) await membership.keep(machine);
  }
  const living = user.staying(false).filter(({ isDead }) => !isDead);
  if (living.length < SET_SIZE && user.sizeOf(false) <= user.staying(false).length) {
    await membership.scale(false, user.sizeOf(false) + 1);
  }
}

function fixJob({ world }: Site): void {
  if (world.isJobFailing) world.command("repair the Job");
  world.isJobFailing = false;
}

function fixWorkload({ world, workloads }: Site): void {
  if (workloads?.hasConfigMap !== false) return;
  world.command("restore the ConfigMap");
  workloads.hasConfigMap = true;
}

/** The log of a failing kubelet names the flag, which the user then takes out of the patch. */
async function fixLoggedError(
  { user }: Site,
  { command = "", isLastResort }: Reading,
): Promise<void> {
  if (isLastResort && /machine logs \S+ kubelet$/.test(command)) await user.patches.revert();
}

const MANUAL_STEPS: Readonly<Record<ManualStep, Step>> = {
  manual: (site, reading) =>
    reading.problem.code === "ServerClockSkew"
      ? correctClock(site.world)
      : fixLoggedError(site, reading),
  restoreNetwork: decline,
  powerOn,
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
  freeDiskSpace({ world }) {
    if (world.databases.freeBytes.size > 0) world.command("free disk space");
    world.databases.freeBytes.clear();
  },
  relaxPodDisruptionBudget(site) {
    const nodes = [...site.world.nodes.values()].filter(({ isProtected }) => isProtected);
    if (nodes.length > 0) site.world.command("relax the PodDisruptionBudget");
    for (const node of nodes) node.isProtected = false;
    return repairStorage(site);
  },
  fixHealthCheck(site) {
    fixJob(site);
    return repairStorage(site);
  },
  fixWorkload,
  fixHook({ world, hooks }) {
    if (hooks?.failing === undefined) return;
    world.command("repair the hook");
    hooks.failing = undefined;
  },
  fixEtcd: powerCycle,
  // Git sets no versions here, so the user returns to the good ones with the source paused.
  async revertCommit({ user }) {
    await user.upgrade("talos");
    await user.upgrade("kubernetes");
  },
  // The user works by hand instead, which `explain` offers once the source is paused.
  commitEdit: ({ user }) => user.suspendSource(true),
  // No fault of this simulation needs these.
  powerOff: decline,
  bootFromDisk: decline,
  fixHardware: decline,
  fixRegistry: decline,
  raiseEtcdQuota: decline,
  restoreAddress: decline,
};

/** The product whose upgrade a command of `rollout` names. */
function productOf({ args: [, , target] }: Reading): "talos" | "kubernetes" | undefined {
  return (["talos", "kubernetes"] as const).find((name) => target === `${CLUSTER}/${name}`);
}

function isBadChange({ world, user }: Site, reading: Reading): boolean {
  const [product, [, staged]] = [productOf(reading), String(reading.args[2]).split("fleet/")];
  if (staged !== undefined) {
    const { talosVersion } = world.get(StagedUpgrade, staged).spec.settings ?? {};
    return !!talosVersion && !user.talos.works(talosVersion);
  }
  return product === undefined ? user.patches.hasMistake : user[product].isBad;
}

/** An undo can return to a change that is bad too, which the user then corrects. */
const undo: Step = async (site, reading) => {
  const { user } = site;
  const isGivenUp = reading.isLastResort && FAILED_CHANGES.includes(reading.problem.code);
  if (!isBadChange(site, reading) && !isGivenUp) return;
  await user.patches.undoWith(() => run(site, reading));
  const product = productOf(reading);
  if (reading.args[2]?.startsWith("fleet/")) return;
  await (product === undefined ? user.patches.revert() : user.upgrade(product));
};

/** The end of a hold may start an installation over data, which its refusal names. */
async function lift(site: Site, hold: Hold, reading: Reading): Promise<void> {
  if (await site.user.holds.lift(hold)) return;
  const machines = idsIn(site.client.refusal).map((id) => site.world.machine(id));
  MANUAL_STEPS.emptyDisk(site, { ...reading, machines });
}

const resume: Step = (site, reading) => {
  const { user } = site;
  const { args, machines: [machine], problem } = reading;
  // The lock of a machine that will come back stays, unless something waits for the lock itself.
  if (machine?.isDead === false && problem.code === "MachineDisconnected") return;
  const hold = user.holds.findLiftedBy(args);
  if (hold !== undefined) return lift(site, hold, reading);
  const isRetry = !problem.code.endsWith("Paused") && !args.includes("--now");
  if (isRetry && isBadChange(site, reading)) return;
  // A cluster can refuse a good version, as one with two control planes does.
  const attempts = site.world.counts.get(`advice: ${problem.code}`) ?? 0;
  if (problem.code === "StagedUpgradeStopped" && attempts >= STAGED_ATTEMPTS) return;
  user.hasUrgentRollout ||= args.includes("--now");
  user.holds.forget("talos");
  return run(site, reading);
};

/** `machine replace` and `machine wipe`. */
function erasing(cause: "replacement" | "removal"): Step {
  return async (site, reading) => {
    const { user, ledger } = site;
    const [machine] = reading.machines;
    if (machine === undefined || reading.args.includes("--cancel")) return;
    if (!isLost(machine, reading) || !user.isStaying(machine)) return;
    if (reading.args.includes("--release")) user.released.add(machine);
    // A replacement ends the skipping of its machine.
    user.holds.forget(machine);
    const send = async () => await run(site, reading) ? "done" : "refused";
    if (await ledger.name([machine.id], cause, send) === "refused") user.released.delete(machine);
  };
}

const COMMANDS: Readonly<Record<string, Step>> = {
  "rollout undo": undo,
  "rollout resume": resume,
  "rollout skip": decline,
  "rollout approve"(site, reading) {
    const { code } = reading.problem;
    // A restore withdraws every approval, also that of a rollback which the user has asked for.
    const isRepeated = code === "UnrequestedDowngrade" && site.backups.hasRestored;
    return (APPROVED.includes(code) || isRepeated) && run(site, reading);
  },
  "cluster unlock": ({ user }) => user.holds.lift("lock"),
  "cluster window": ({ user }, { args }) => user.openWindow(args),
  "cluster defragment"(site, reading) {
    const { user } = site;
    if (user.profile.hasAutomaticDefragmentation) return;
    user.defragmentation = reading.args.includes("--now") ? "now" : user.defragmentation ?? "none";
    return run(site, reading);
  },
  // The oracle must know the disks of these two plans, so they are read through the API.
  "cluster scale": ({ membership }, { args }) =>
    args.includes("--remove") ||
    membership.scale(args.includes("--control-planes"), Number(args.at(-1))),
  // The user has run the other forms already, as the report of the restore printed them.
  "cluster readopt": ({ backups }, { args }) =>
    args.includes("--install") && backups.readopt({ install: true }),
  "cluster set": decline,
  "cluster recover": decline,
  // A restored server cannot know that it has itself installed the version that is to be undone.
  "cluster upgrade": (site, reading) =>
    site.backups.hasRestored && reading.problem.code === "TalosVersionDiffers" &&
    reading.args.includes("--retry") && run(site, reading),
  "backup create": decline,
  "backup restore": decline,
  async "machine reboot"(site, reading) {
    if (!reading.machines.every((each) => needsRestart(site, each))) return;
    site.user.urgency = "force";
    await run(site, reading);
    site.user.urgency = "none";
  },
  "machine readmit": run,
  "machine cordon": decline,
  "machine uncordon": ({ world, user }, { args }) => user.uncordon(world.machine(args[2] ?? "")),
  "machine return-to-service": endDrains,
  "machine replace": erasing("replacement"),
  "machine wipe": erasing("removal"),
  async "machine release"(site, reading) {
    const [{ user, world }, { machines: [machine], problem }] = [site, reading];
    if (machine === undefined || user.isStaying(machine)) return;
    const blocksFullEtcd = world.databases.alarms.size > 0 &&
      problem.code === "EtcdMemberUnhealthy";
    if (!machine.isDead && !blocksFullEtcd) return;
    user.released.add(machine);
    if (!await run(site, reading)) user.released.delete(machine);
  },
};

const STEPS: ReadonlyMap<string, Step> = new Map(Object.entries({ ...MANUAL_STEPS, ...COMMANDS }));

/** Returns whether the user has run a command, or has plugged in a machine. */
export async function carryOut(site: Site, reading: Reading<string>): Promise<boolean> {
  const [{ world }, { action, args, machines, problem }] = [site, reading];
  const name = action === "command" ? args.slice(0, 2).join(" ") : action;
  const step = STEPS.get(name);
  if (step === undefined) world.violate("advice", `the simulated user does not know "${name}"`);
  const countActs = (): number => world.commands + world.machines.length;
  const before = countActs();
  // Before an undo or a retry, the user rules out the other cause that the message names.
  if (name.startsWith("rollout") && problem.reason.includes("health check")) fixJob(site);
  const namesConfigMap = /configmap|CreateContainerConfigError/.test(problem.reason);
  if (name.startsWith("rollout") && namesConfigMap) fixWorkload(site);
  await step?.(site, { ...reading, machines: machines.map((id) => world.machine(id)) });
  return countActs() > before;
}
