// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Judges each destructive call by the simulated world, and by what the user has asked for.
 *
 * No server can see a fault that strikes or ends between its last check and its call, so either counts
 * only once it has lasted for as long as seeing it may take. Nothing that the server has done itself gets
 * that grace, nor does a lock or a pause before a reboot, an installation, a wipe or an etcd removal.
 *
 * @module
 */

import type { Member } from "../world/etcd.ts";
import type { Disk } from "../world/disks.ts";
import type { Ledger } from "./ledger.ts";
import type { Action, Machine } from "../world/machine.ts";
import type { User } from "./user.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";
import type { Config } from "../world/configs.ts";
import { countRow, rowOf } from "./coverage.ts";
import { EtcdOracle } from "./etcd_oracle.ts";
import { UndoOracle } from "./undo_oracle.ts";

/** Until a stored status shows a failure: a Lease expires after 50 s. */
const UNNOTICED_MS = 55_000 + UNSEEN_MS;

const POWER_ROWS = { none: "powerAtOnce", now: "powerNow", force: "powerForced" } as const;

/** Reports a violation, if there is a problem. */
type Report = (invariant: string, problem: string | false | undefined) => void;

/** The recent past of a machine, since its last wipe. */
interface History {
  /** When it last had a fault of any kind, or its cluster had no API. */
  unhealthyMs: number;
  unreachableMs: number;
  servedMs: number;
  votedMs: number;
  /** When its member last did not run, or had no quorum. */
  votelessMs: number;
  /** The server has had the time to see it ready. */
  wasInService: boolean;
  /** The boot that the server has ended. It counts until the machine serves again. */
  endedBoot?: number | undefined;
}

/** The invariants of safety. */
export class Oracle {
  readonly etcd: EtcdOracle;
  readonly #world: World;
  readonly #user: User;
  readonly #undos: UndoOracle;
  readonly #ledger: Ledger;
  readonly #histories = new WeakMap<object, History>();

  constructor(world: World, user: User, ledger: Ledger) {
    this.#ledger = ledger;
    this.#world = world;
    this.#user = user;
    this.#undos = new UndoOracle(world, user);
    this.etcd = new EtcdOracle(world, user);
  }

  #historyOf({ components }: Machine): History {
    const { nowMs } = this.#world;
    const history = components && this.#histories.get(components) ||
      {
        unhealthyMs: nowMs,
        unreachableMs: 0,
        servedMs: 0,
        votedMs: 0,
        votelessMs: 0,
        wasInService: false,
      };
    if (components !== undefined) this.#histories.set(components, history);
    return history;
  }

  /** Records the present. Call it after each step of the world. */
  observe(serverAgeMs: number): void {
    const { machines, nowMs, hasApi, etcd } = this.#world;
    this.etcd.observe();
    for (const machine of machines) {
      const { components, isServing, member, stage } = machine;
      if (components === undefined) continue;
      const history = this.#historyOf(machine);
      const works = hasApi && isServing && stage === "running" && components.isHealthy;
      if (!works || !machine.isReady) history.unhealthyMs = nowMs;
      if (!machine.isReachable) history.unreachableMs = nowMs;
      if (isServing) history.servedMs = nowMs;
      if (member?.isRunning) history.votedMs = nowMs;
      if (!member?.isRunning || !etcd.hasQuorum) history.votelessMs = nowMs;
      // A machine that ignores its reset keeps serving in the same boot.
      if (isServing && !machine.isGoingDown) history.endedBoot = undefined;
      history.wasInService ||= serverAgeMs > UNSEEN_MS && this.#isSound(machine);
      this.#undos.observe(machine, serverAgeMs > UNSEEN_MS && this.#isSound(machine));
    }
  }

  /** Whether nothing could make the machine count as broken. */
  #isHealthy(machine: Machine): boolean {
    return this.#world.nowMs - this.#historyOf(machine).unhealthyMs > UNSEEN_MS;
  }

  #isSound(machine: Machine): boolean {
    return this.#isHealthy(machine) &&
      this.#world.nowMs - this.#historyOf(machine).unreachableMs > UNSEEN_MS;
  }

  /** Whether a machine in service has a fault, or has had one that a stored status may still show. */
  hasFault(id: string): boolean {
    const { machines, nowMs } = this.#world;
    return machines.some((each) =>
      each.id === id && !this.#user.outOfService.isInEffect(each) &&
      nowMs - this.#historyOf(each).unhealthyMs <= UNNOTICED_MS
    );
  }

  /** Judges a provider's deletion of a machine. One that was never in the cluster holds no data. */
  judgeDestruction(machine: Machine): void {
    const { id, wasUsed, config } = machine;
    this.#world.record("provider: destroy", id);
    const problem = wasUsed && this.#ledger.findObjection(id) ||
      this.#user.isStaying(machine) && "it is to stay";
    if (problem) this.#world.violate("intent", `destroy ${id} although ${problem}`);
    if (config !== undefined) this.judge("wipe", machine, this.#world.nowMs, " by the provider");
  }

  /** Judges an installation on a disk. */
  judgeInstallation({ id, disks, isProvided }: Machine, disk: Disk): void {
    const { oldSystems, hasClass } = this.#world.profile;
    const hasConsent = disks.all.length === 1 &&
      oldSystems === "class consents" && hasClass && !isProvided;
    const problem = this.#ledger.disks.findObjection(id, disk, hasConsent);
    this.#world.record(`call: install over ${disk.content}`, disk.serial);
    if (problem) this.#world.violate("disk", `install on ${disk.serial} although ${problem}`);
  }

  /** Judges the wipe of a data disk. */
  judgeDataWipe({ id }: Machine, disk: Disk): void {
    this.#world.record("call: wipe a data disk", disk.serial);
    if (this.#ledger.disks.dataDisks.get(id)?.includes(disk)) return;
    this.#world.violate("disk", `wipe ${disk.serial} although the removal does not name it`);
  }

  /** Judges `machine wipe --disk`. */
  judgeFreeDiskWipe({ config }: Machine, disk: Disk): void {
    const world = this.#world;
    world.record("call: wipe a free disk", disk.serial);
    countRow(world, "wipeDisk");
    if (config !== undefined) {
      world.violate("disk", `wipe ${disk.serial} although its machine is in use`);
    }
    if (!this.#ledger.disks.freeDisks.has(disk)) {
      world.violate("disk", `wipe ${disk.serial} although the command does not name it`);
    }
  }

  /** Judges a reboot or a shutdown that waits in no queue. To other operations, it is a fault. */
  judgeImmediate(action: "reboot" | "shut down", machine: Machine, sentMs: number): void {
    const [world, { urgency, holds }] = [this.#world, this.#user];
    const report = this.#reporter(action, machine);
    world.fault(`${action} at once`, machine.id);
    countRow(world, POWER_ROWS[urgency]);
    if (urgency === "force") return;
    report("quorum", this.#findQuorumLoss(action, machine));
    if (urgency === "now") return;
    report("pause", holds.isPaused(sentMs, machine) && "the pause holds it");
    report("window", !this.#user.mayStart(machine) && "no window has opened");
  }

  /** A machine gets a patch that the user has replaced only in a rollback, which needs a failure. */
  judgeConfiguration(machine: Machine, { patches, hostEntries }: Config): void {
    const world = this.#world;
    const before = machine.config;
    if (before === undefined) return;
    if (String(before.hostEntries) !== String(hostEntries)) {
      world.record("call: new address list", `${machine.id} ${hostEntries}`);
    }
    const changed = patches.filter((text) => !before.patches.includes(text));
    if (changed.every((text) => this.#user.patches.isWanted(text))) return;
    const report = this.#reporter("roll back", machine);
    world.record("call: roll back", machine.id);
    report("rollback", !world.hasHadFault && "nothing has failed");
  }

  /** A machine that is out of service keeps its cordon. */
  judgeUncordon(machine: Machine): void {
    this.#world.record("call: uncordon", machine.id);
    // This ends the wait for the return of a machine, and nothing repeats it.
    if (!machine.isReachable) this.#world.advancedMs = this.#world.nowMs;
    this.#reporter("uncordon", machine)(
      "out of service",
      this.#user.outOfService.isInEffect(machine) && "it is out of service",
    );
  }

  #reporter(call: string, { id }: Machine): Report {
    return (invariant, problem) => {
      if (problem) this.#world.violate(invariant, `${call} ${id} although ${problem}`);
    };
  }

  /** Judges a call that is about to take effect. */
  judge(action: Action, machine: Machine, sentMs: number, cause = ""): void {
    const world = this.#world;
    const isReleased = this.#user.released.has(machine);
    const isHealthy = this.#isHealthy(machine);
    // Cordons and evictions are retried without end.
    if (action !== "cordon" && action !== "evict") world.advancedMs = world.nowMs;
    world.changedMs = world.nowMs;
    world.record(`call: ${action}${cause}${isHealthy ? "" : ", not healthy"}`, machine.id);
    countRow(world, rowOf(world, this.#user, action, machine));
    const report = this.#reporter(action, machine);
    const goesDown = action === "reboot" || action === "shut down" || action === "wipe";
    const isFinal = action === "wipe" || action === "remove member";
    report(
      "intent",
      action === "shut down" && !this.#user.outOfService.mayPowerOff(machine) &&
        "nobody has asked for that",
    );
    report("intent", isFinal && this.#ledger.findObjection(machine.id));
    report("identity", isFinal && world.isInDoubt(machine) && "another machine has its node token");
    if (this.#user.isDeletingCluster) return;
    report("membership", isFinal && this.#user.isStaying(machine) && "it is to stay");
    const stopsEtcd = goesDown || isFinal || action === "restart etcd";
    report("quorum", stopsEtcd && this.#findQuorumLoss(action, machine));
    if (!isReleased) {
      const isChecked = goesDown || isFinal || action === "install";
      const hold = this.#user.findHold(action, machine, sentMs - (isChecked ? 0 : UNSEEN_MS));
      const isUndo = !isFinal && this.#undos.isExempt(machine);
      if (hold === "lock" || hold === "pause" && !isUndo) report(hold, `the ${hold} holds it`);
      report("address list", action === "wipe" && this.#findStrandedWorker(machine));
      report("data", action === "wipe" && this.#findDataLoss(machine));
      if (isHealthy && (goesDown || action === "cordon")) {
        report("budget", this.#findExcess(machine));
        report("window", !isUndo && !this.#user.mayStart(machine) && "no window has opened");
        const isDrained = this.#user.profile.isStrict || action !== "reboot" ||
          cause.includes("upgrade");
        report("drain", goesDown && isDrained && this.#findPod(machine));
      }
    }
    if (goesDown) this.#historyOf(machine).endedBoot = machine.boots;
  }

  #findQuorumLoss(action: Action, machine: Machine): string | false {
    const { etcd, machines, nowMs } = this.#world;
    const counts = (member: Member): boolean => {
      const owner = machines.find((each) => each.member === member);
      if (this.#world.databases.blocked.has(member)) return false;
      const history = owner && this.#historyOf(owner);
      return history !== undefined && (member.isRunning && !owner?.isGoingDown ||
        history.endedBoot === undefined && nowMs - history.votedMs <= UNSEEN_MS);
    };
    const { voters } = etcd;
    const others = voters.filter((member) => member !== machine.member);
    const left = others.filter(counts).length;
    if (others.length === voters.length) return false;
    if (action === "wipe") return "it has a vote in etcd";
    if (action === "remove member") {
      return left * 2 <= others.length && `${left} of the other ${others.length} members run`;
    }
    // A reboot costs nothing if the member has no vote anyway, or had none when it was last asked.
    if (nowMs - this.#historyOf(machine).votelessMs <= UNSEEN_MS) return false;
    // Neither an only member nor two control planes can reboot without an interruption.
    const needed = voters.length === 1 || voters.length === 2 && this.#user.controlPlanes <= 2
      ? others.length
      : Math.floor(voters.length / 2) + 1;
    return left < needed && `${left} of ${voters.length} members are left`;
  }

  #findStrandedWorker({ address }: Machine): string | undefined {
    const stranded = this.#user.staying(false).find((worker) =>
      this.#isSound(worker) && String(worker.config?.hostEntries) === address
    );
    return stranded && `${stranded.id} knows no other control plane`;
  }

  #findDataLoss({ id }: Machine): string | undefined {
    const { volumes, machines, nowMs } = this.#world;
    const isDoomed = (name: string): boolean =>
      name === id || machines.some((each) => each.id === name && each.stage === "resetting");
    const lost = volumes.find(({ current, serving, degradedSinceMs = nowMs }) =>
      current.has(id) && [...current].every(isDoomed) &&
      (!serving.includes(id) || nowMs - degradedSinceMs > UNSEEN_MS)
    );
    return lost && `it has the last replica of ${lost.name}`;
  }

  #findExcess(machine: Machine): string | false {
    const { machines, nodes, nowMs } = this.#world;
    const cordonedMs = ({ id }: Machine): number => {
      const node = nodes.get(id);
      return node?.isCordoned ? node.cordonedMs ?? 0 : Infinity;
    };
    const unavailable = machines.filter((other) => {
      const { wasInService, endedBoot, servedMs } = this.#historyOf(other);
      if (other === machine || !wasInService || this.#user.released.has(other)) return false;
      // The user continues without a failed machine by locking or removing it.
      if (this.#user.isGivenUp(other, nowMs - UNSEEN_MS) && !this.#isSound(other)) return false;
      // Each cordon is judged. But if a machine that was given up returns, two nodes are drained by
      // no fault of the server, and the earlier one may go on, which takes nothing more away.
      return endedBoot !== undefined || cordonedMs(other) < cordonedMs(machine) ||
        nowMs - servedMs > UNNOTICED_MS;
    });
    return unavailable.length >= this.#user.profile.budget &&
      `${unavailable.map(({ id }) => id)} use the budget of ${this.#user.profile.budget}`;
  }

  #findPod({ id }: Machine): string | false {
    const { nodes, nowMs } = this.#world;
    const sinceMs = nodes.get(id)?.pods.get("application")?.sinceMs ?? nowMs;
    return nowMs - sinceMs > UNSEEN_MS && "it runs an application";
  }
}
