// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges the calls that maintain and restore etcd, with the grace of `oracle.ts`. @module */

import type { Member } from "../world/etcd.ts";
import { countRow } from "./coverage.ts";
import { QUOTA_BYTES } from "../world/databases.ts";
import type { Machine } from "../world/machine.ts";
import type { EtcdJudge } from "../server/network.ts";
import type { User } from "./user.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";

/** The invariants of etcd's maintenance. */
export class EtcdOracle implements EtcdJudge {
  readonly #world: World;
  readonly #user: User;
  /** When each member last ran, or else was added. */
  readonly #ranMs = new Map<Member, number>();
  #isRestored = false;

  constructor(world: World, user: User) {
    this.#world = world;
    this.#user = user;
  }

  /** Records the present. */
  observe(): void {
    const { etcd, nowMs } = this.#world;
    for (const member of etcd.members) {
      if (member.isRunning || !this.#ranMs.has(member)) this.#ranMs.set(member, nowMs);
    }
  }

  #begin(call: string, subject = ""): (problem: string) => void {
    const world = this.#world;
    world.changedMs = world.advancedMs = world.nowMs;
    world.record(`call: etcd ${call}`, subject);
    return (problem) => world.violate("etcd", `${call} ${subject} although ${problem}`);
  }

  judgeMaintenance(
    call: "compact" | "defragment" | "disarm",
    { id, member }: Machine,
    sentMs: number,
  ): void {
    const { etcd, databases, nowMs, profile } = this.#world;
    const { defragmentation, windowMs } = this.#user;
    const report = this.#begin(call, id);
    const isSeen = (sinceMs = Infinity): boolean => nowMs - sinceMs > UNSEEN_MS;
    const isFull = databases.alarms.has("NOSPACE");
    countRow(this.#world, isFull ? "recoverSpace" : "defragment");
    if (!profile.hasAutomaticDefragmentation && !defragmentation) {
      report("nobody has asked for that");
    }
    if (this.#user.holds.predates("lock", sentMs)) report("the cluster is locked");
    if (defragmentation !== "now") {
      if (this.#user.holds.isPaused(sentMs)) report("the cluster is paused");
      if (!isFull && nowMs < windowMs) report("no window has opened");
    }
    if (isSeen(databases.alarms.get("CORRUPT")?.sinceMs)) report("a member is corrupt");
    if (call === "compact" && !isFull) report("etcd is not full");
    const members = etcd.members.filter(({ isLearner, isRunning }) => isRunning || !isLearner);
    if (call === "disarm" && members.some((each) => databases.sizeOf(each) >= QUOTA_BYTES)) {
      report("a database is still full");
    }
    if (call !== "defragment" || member === undefined) return;
    if (databases.freeBytesOf(member) < databases.inUseBytes) report("its disk has no room");
    for (const other of etcd.voters.filter((each) => each !== member)) {
      if (databases.blocked.has(other)) report(`${other.hostname} is being defragmented`);
      if (isSeen(this.#ranMs.get(other))) report(`${other.hostname} is down`);
    }
  }

  judgeOrphanRemoval(sentMs: number): void {
    const report = this.#begin("remove an orphan");
    countRow(this.#world, "removeOrphan");
    if (this.#user.holds.predates("lock", sentMs)) report("the cluster is locked");
    if (this.#user.holds.isPaused(sentMs)) report("the cluster is paused");
  }

  judgeRestore(call: "leave" | "wipe" | "recover", machine: Machine): void {
    const report = this.#begin(call, machine.id);
    countRow(this.#world, "restoreEtcd");
    if (!this.#user.isRestoringEtcd) report("nobody has asked for a restore");
    if (call === "recover") {
      if (this.#world.etcd.hasQuorum) report("another etcd runs");
      this.#isRestored = true;
      return;
    }
    if (this.#world.isInDoubt(machine)) report("another machine has its node token");
    if (this.#isRestored && machine.isMember) report("it is a member of the restored etcd");
  }
}
