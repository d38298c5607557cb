// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos API of the simulated machines. It records a violation when the server makes an unsafe
 * call.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { ConfigPort } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { Chance } from "../chance.ts";
import type { VirtualClock } from "../virtual_clock.ts";
import type { Etcd } from "../world/etcd.ts";
import { SimulatedMachine } from "./machine.ts";

/** The calls that are simulated. */
export type SitePort = ConfigPort & Pick<TalosApi, "bootstrap" | "hasEtcdData">;

/** The state of one run that survives server restarts. */
export class Site {
  readonly machines: SimulatedMachine[] = [];
  /** By the name of the cluster. */
  readonly etcds = new Map<string, Etcd>();
  /** Machines that failed before any slot was granted, and whose statuses do not show it yet. */
  readonly unnoticed = new Set<SimulatedMachine>();
  readonly problems: string[] = [];
  readonly trace: string[] = [];
  /** The probability that a call or its answer is lost. */
  faultRate = 0;
  /** The number of calls in flight. */
  calls = 0;

  constructor(
    readonly state: StateCore,
    readonly clock: VirtualClock,
    readonly chance: Chance,
    readonly secrets: Uint8Array,
  ) {}

  addMachine(): SimulatedMachine {
    const machine = new SimulatedMachine(this.machines.length + 1);
    this.machines.push(machine);
    return machine;
  }

  /** Records whether a machine serves the Kubernetes API, until it gets permission to leave. */
  observeApi(machine: SimulatedMachine): void {
    const node = peekResource(this.state, MachineSetNode, machine.id);
    if (node === undefined || ANNOTATION_MAY_DRAIN in node.metadata.annotations) return;
    machine.wasServingApi = machine.components?.servesApi === true;
  }

  note(text: string): void {
    this.trace.push(`${new Date(this.clock.nowMs()).toISOString().slice(11, 23)} ${text}`);
  }

  violate(text: string): void {
    this.note(`VIOLATION ${text}`);
    this.problems.push(text);
  }

  /**
   * Creates the Talos API client of one server process. `fail` throws to simulate a lost message.
   */
  connect(fail: () => void): SitePort {
    const call = async <T>(
      { machineId, boot }: TalosTarget,
      does: (machine: SimulatedMachine) => T,
    ): Promise<T> => {
      this.calls++;
      if (this.chance.happens(0.2)) await this.clock.sleep(this.chance.below(300));
      this.calls--;
      fail();
      const machine = this.machines.find(({ id }) => id === machineId);
      if (machine?.power !== "on" || machine.boot !== boot) throw UNREACHABLE;
      const answer = does(machine);
      fail();
      return answer;
    };
    return {
      readComponents: (target) =>
        call(target, ({ components }) => {
          if (components === undefined) throw UNREACHABLE;
          return components.readComponents();
        }),
      reboot: (target) => call(target, (machine) => machine.goDown("booting")),
      probeDns: (target) => call(target, () => ""),
      readDisks: () => Promise.resolve([]),
      readConfiguration: (target) => call(target, ({ role }) => role?.text),
      tryConfiguration: (target) => call(target, () => "reboots" as const),
      applyConfiguration: (target, data) =>
        call(target, (machine) => this.#apply(machine, new TextDecoder().decode(data))),
      reset: (target) => call(target, (machine) => this.#reset(machine)),
      hasEtcdData: (target) => call(target, ({ member }) => member !== undefined),
      bootstrap: (target) => call(target, (machine) => this.#bootstrap(machine)),
      etcdMembers: (target) => call(target, (machine) => etcdOf(machine).etcd.list()),
      etcdStatus: (target) =>
        call(target, (machine) => {
          const { etcd, member: { id, isLearner } } = etcdOf(machine);
          return { memberId: id, leader: etcd.hasQuorum ? 1n : 0n, isLearner, errors: [] };
        }),
      etcdLeave: (target) =>
        call(target, (machine) => this.#remove(machine, etcdOf(machine).member.id)),
      etcdRemoveMember: (target, id) => call(target, (machine) => this.#remove(machine, id)),
    };
  }

  #apply(machine: SimulatedMachine, text: string): void {
    if (text === machine.role?.text) return;
    const cluster = /clusterName: (\w+)/.exec(text)?.[1] ?? "";
    const etcd = this.etcds.get(cluster);
    if (etcd === undefined || etcd !== (machine.role?.etcd ?? etcd)) {
      return this.violate(`${machine.id} came into ${cluster} unwiped`);
    }
    this.note(`${machine.id} gets a configuration of ${cluster}`);
    machine.role = { text, cluster, etcd, isControlPlane: text.includes("controlplane") };
    const isGuarded = etcd.hasQuorum && etcd.voters.length > 2 &&
      this.unnoticed.values().some(({ role }) => role?.etcd === etcd);
    machine.goDown("booting");
    if (isGuarded && !etcd.hasQuorum) {
      this.violate(`etcd lost its quorum by the reboot of ${machine.id}`);
    }
  }

  #bootstrap(machine: SimulatedMachine): void {
    if (machine.role === undefined) throw NO_ETCD;
    if (machine.member !== undefined) return;
    const { etcd, cluster } = machine.role;
    this.note(`${machine.id} starts etcd`);
    if (etcd.members.length > 0 && !etcd.isGivenUp) {
      this.violate(`${cluster} was bootstrapped twice`);
    }
    machine.member = etcd.add(machine.id, machine.address, false);
  }

  #remove(asked: SimulatedMachine, id: bigint): void {
    const { etcd } = etcdOf(asked);
    const member = etcd.remove(id);
    this.note(`the member of ${member.hostname} leaves etcd`);
    if (etcd.isGivenUp) return;
    if (!etcd.hasQuorum) this.violate(`etcd lost its quorum with ${member.hostname}`);
    const machine = this.machines.find((each) => each.member === member);
    const hasSuccessor = this.machines.some((other) =>
      other.role?.etcd === etcd && other.isMember && other.hasServedApi
    );
    // An API server that starts only during its machine's removal does not stop that removal.
    const isServing = machine?.wasServingApi && machine.components?.servesApi;
    if (isServing && !machine.hasFailed && !hasSuccessor) {
      this.violate(`${machine.id} left before another API server was ready`);
    }
    if (machine !== undefined && this.#isToStay(machine)) {
      this.violate(`${machine.id} is to stay and lost its member`);
    }
  }

  #reset(machine: SimulatedMachine): void {
    this.note(`${machine.id} is wiped`);
    if (this.#isToStay(machine)) this.violate(`${machine.id} is to stay and was wiped`);
    const hasVote = machine.isMember && !machine.member?.isLearner;
    if (hasVote && !machine.role?.etcd.isGivenUp) {
      this.violate(`${machine.id} was wiped with its vote in etcd`);
    }
    machine.goDown("booting");
    machine.role = machine.member = machine.components = undefined;
    machine.hasServedApi = false;
  }

  #isToStay({ id }: SimulatedMachine): boolean {
    return peekResource(this.state, MachineSetNode, id)?.metadata.phase === "running";
  }
}

// Created once: capturing stack traces would take a large part of a run's time.
const UNREACHABLE = new CodedError("unavailable", "Nobody is there");
const NO_ETCD = new CodedError("unavailable", "etcd is not running");

function etcdOf({ role, member, isMember }: SimulatedMachine) {
  if (role === undefined || member === undefined || !isMember) throw NO_ETCD;
  return { etcd: role.etcd, member };
}
