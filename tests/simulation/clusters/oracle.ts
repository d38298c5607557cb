// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Judges how machines join and leave clusters. The user writes without plans, so a machine is to
 * stay for as long as its MachineSetNode does.
 *
 * @module
 */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import type { Components } from "../components.ts";
import type { Call } from "../world/calls.ts";
import type { Member } from "../world/etcd.ts";
import type { Machine } from "../world/machine.ts";
import type { RolloutSite } from "../world/site.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";

/** The invariants of membership. The world itself reports a second bootstrap. */
export class MembershipOracle {
  readonly #world: World;
  /** When each machine has last lost its power. */
  readonly #failedMs = new Map<Machine, number>();
  /** The installations whose API server has ever been ready. */
  readonly #haveServed = new WeakSet<Components>();
  /** Whether its API server was ready when its removal was allowed. Until then, the current value. */
  readonly #wasServing = new Map<Machine, boolean>();

  constructor({ world, calls, onStep }: RolloutSite) {
    this.#world = world;
    // A learner that is wiped leaves a member without a machine.
    calls.etcd.judgeOrphanRemoval = () => world.record("CALL remove an orphan");
    calls.listeners.push((call) => this.#judge(call));
    onStep.push(() => world.machines.forEach((machine) => this.#observe(machine)));
  }

  /** Cuts the power of a machine until it is switched on. A dead one stays off. */
  powerOff(machine: Machine): void {
    this.#world.fault(machine.isDead ? "dead" : "power off", machine.id);
    this.#failedMs.set(machine, this.#world.nowMs);
    machine.isSwitchedOff = true;
    machine.cutPower(Infinity);
  }

  #observe(machine: Machine): void {
    const { id, components } = machine;
    if (components?.servesApi) this.#haveServed.add(components);
    const node = peekResource(this.#world.state, MachineSetNode, id);
    if (node === undefined || ANNOTATION_MAY_DRAIN in node.metadata.annotations) return;
    this.#wasServing.set(machine, components?.servesApi === true);
  }

  #judge({ action, machine, config }: Call): void {
    const world = this.#world;
    const report = (problem: string | false | undefined): void => {
      if (problem) world.violate("membership", `${action} ${machine.id} although ${problem}`);
    };
    const before = machine.config?.cluster;
    report(before !== undefined && before !== config?.cluster && `it is still in ${before}`);
    if (machine.etcd?.isGivenUp) return;
    if (action === "reboot" && world.unreported.size > 0) report(this.#findQuorumLoss(machine, 0));
    if (action !== "wipe" && action !== "remove member") return;
    const node = peekResource(world.state, MachineSetNode, machine.id);
    report(node?.metadata.phase === "running" && "it is to stay");
    if (action === "wipe") {
      return report(machine.isMember && !machine.member?.isLearner && "it has a vote in etcd");
    }
    report(this.#findQuorumLoss(machine, 1));
    report(this.#isLastApiServer(machine) && "no other API server has been ready");
  }

  /** @param leaving How many members etcd has less after the call. */
  #findQuorumLoss({ member, etcd }: Machine, leaving: number): string | false {
    const { machines, nowMs } = this.#world;
    const voters = etcd?.voters ?? [];
    if (!voters.some((each) => each === member)) return false;
    if (leaving === 0 && (voters.length < 3 || !etcd?.hasQuorum)) return false;
    // No check can see a fault that strikes just before the call.
    const counts = (other: Member): boolean =>
      machines.some((each) =>
        each.member === other && (other.isRunning && !each.isGoingDown ||
          nowMs - (this.#failedMs.get(each) ?? 0) <= UNSEEN_MS)
      );
    const left = voters.filter((other) => other !== member && counts(other)).length;
    return left * 2 <= voters.length - leaving && `${left} other members of ${voters.length} run`;
  }

  /** An API server that starts only during its machine's removal does not stop that removal. */
  #isLastApiServer(machine: Machine): boolean {
    const hasSuccessor = this.#world.machines.some((other) =>
      other !== machine && other.etcd === machine.etcd && other.isMember &&
      other.components !== undefined && this.#haveServed.has(other.components)
    );
    return !hasSuccessor && this.#wasServing.get(machine) === true &&
      machine.components?.servesApi === true && !this.#failedMs.has(machine);
  }
}
