// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated cluster in virtual time, run by the real rollout controllers, and the invariants of a
 * rollout.
 *
 * It writes the resources that the server's adapters would write, with realistic delays.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { faultyState } from "../../lib/cosi/testing_faults.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { clusterMachineStatusController } from "../../controllers/clusters/cluster_machine_status.ts";
import {
  clusterMachineConfigStatusController,
  type ConfigPort,
} from "../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import type { EvidencePorts } from "../../controllers/safety/evidence/evidence.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../controllers/safety/evidence/testing.ts";
import type { EtcdPort } from "../../controllers/rollout/scheduling/etcd_check.ts";
import { machineSetSlotsController } from "../../controllers/rollout/scheduler.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { Chance } from "./chance.ts";
import { EMPTY_NODES, kubernetesEvidence } from "./evidence_ports.ts";
import { FleetMachine, type LifeStage } from "./fleet_machine.ts";
import { VirtualClock } from "./virtual_clock.ts";
import { disruptionControllers } from "../../controllers/rollout/disruption/testing.ts";
import type { DrainPort } from "../../controllers/rollout/disruption/drain.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { createTeardownPort } from "../../server/start/teardown_port.ts";
import { recordControllers } from "../../controllers/rollout/records/controllers.ts";

const STAGES: Readonly<Record<LifeStage, Stage>> = {
  running: Stage.MACHINE_STAGE_RUNNING,
  rebooting: Stage.MACHINE_STAGE_REBOOTING,
  off: Stage.MACHINE_STAGE_UNKNOWN,
  booting: Stage.MACHINE_STAGE_BOOTING,
};

const NO_ETCD = new CodedError("unavailable", "The etcd service is not running");

/** The calls that reach the machines and their cluster. */
interface FleetPorts {
  readonly talos: ConfigPort & EtcdPort & EvidencePorts["talos"];
  readonly kubernetes: typeof EMPTY_NODES & ReturnType<typeof kubernetesEvidence>;
  readonly clock: VirtualClock;
}

/** A machine set of the simulated cluster. */
export interface FleetSet {
  readonly name: string;
  readonly isControlPlane: boolean;
  /** Machines that may be down at once. */
  readonly limit: number;
  /** The set has no update strategy: after a canary, all its machines may be down at once. */
  readonly hasCanary?: boolean;
  /** The set has no limit of its own: `limit` is a tenth of it, and reboots take turns. */
  readonly hasWaves?: boolean;
  readonly machines: readonly FleetMachine[];
}

/** The worker set of a simulated cluster. */
export interface WorkerOptions extends Pick<FleetSet, "hasCanary" | "hasWaves"> {
  readonly workers?: number;
}

/** The state of one simulation run. */
export class Fleet {
  readonly clock = new VirtualClock();
  readonly chance: Chance;
  readonly violations: string[] = [];
  readonly trace: string[] = [];
  readonly sets: readonly FleetSet[];
  /** The probability that a call of the state or of a machine fails. */
  faultRate = 0;
  /** False shows the health gate only healthy components. */
  hasEvidence = true;
  /** The cluster has a disruption budget of one machine, and strict drains. */
  readonly hasBudget: boolean;
  /** The nodes and pods, if the simulation has any. */
  nodes: Partial<DrainPort> = {};
  /** Further controllers of the server. */
  more = (_ports: FleetPorts): Controller[] => [];
  /** A hook that writes additional resources when a machine's session reports. */
  onSession = (_machine: FleetMachine): Promise<void> => Promise.resolve();
  #state: StateCore | undefined;
  #runtime: Runtime | undefined;
  #isDead = false;
  /** The last reported boot of each machine. */
  readonly #known = new Map<string, string>();
  /** The machines that were down at the last inspection. */
  readonly #down = new Set<FleetMachine>();
  /** By fatal flag, the machines that have ever had it. */
  readonly #victims = new Map<string, Set<FleetMachine>>();

  constructor(
    seed: number,
    config: string,
    { hasCanary = false, hasWaves = false, workers = 3 }: WorkerOptions = {},
  ) {
    this.chance = new Chance(seed);
    this.hasBudget = seed % 3 === 0;
    const { clock, chance } = this;
    const faultRate = (): number => this.faultRate;
    const machinesOf = (prefix: "c" | "w"): FleetMachine[] =>
      Array.from({ length: prefix === "c" ? 3 : workers }, (_, at) => {
        const [id, isControlPlane] = [`${prefix}${at + 1}`, prefix === "c"];
        const onReboot = (machine: FleetMachine) => this.#checkBudget(machine);
        return new FleetMachine({ id, isControlPlane, config, clock, chance, faultRate, onReboot });
      });
    this.sets = [
      { name: "control", isControlPlane: true, limit: 1, machines: machinesOf("c") },
      {
        name: "workers",
        isControlPlane: false,
        limit: hasWaves ? Math.floor(workers / 10) || 1 : hasCanary ? 1 : 1 + this.chance.below(2),
        hasWaves,
        hasCanary,
        machines: machinesOf("w"),
      },
    ];
  }

  get machines(): readonly FleetMachine[] {
    return this.sets.flatMap(({ machines }) => machines);
  }

  get state(): StateCore {
    if (this.#state === undefined) throw new Error("The fleet is not open");
    return this.#state;
  }

  async open(): Promise<void> {
    this.#state = await openState({ store: openMemoryStore(), clock: this.clock });
  }

  put<T extends ResourceType>(
    type: T,
    id: string,
    spec: Parameters<typeof putResource<T>>[2]["spec"],
    labels: Readonly<Record<string, string>> = {},
    annotations: Readonly<Record<string, string>> = {},
    owner = "",
  ): Promise<void> {
    return putResource(this.state, type, { id, spec, labels, annotations }, owner);
  }

  list<T extends ResourceType>(type: T): readonly Resource<T>[] {
    return listResources(this.state, type);
  }

  note(text: string): void {
    this.trace.push(`${this.clock.nowMs() % 1e9} ${text}`);
  }

  violate(text: string): void {
    this.note(`VIOLATION ${text}`);
    this.violations.push(text);
  }

  /** Lets time pass, and checks the invariants afterwards. */
  async advance(ms: number): Promise<void> {
    await this.clock.advance(ms);
    const controlPlanes = this.sets[0]?.machines.map(({ components }) => components) ?? [];
    const cluster = {
      hasApi: controlPlanes.some(({ servesApi }) => servesApi),
      hasQuorum: controlPlanes.filter(({ runsEtcd }) => runsEtcd).length > 1,
    };
    for (const machine of this.machines) machine.advance(cluster);
    for (const set of this.sets) {
      for (const machine of set.machines) this.#inspect(set, machine);
    }
  }

  /** With a budget, a healthy machine reboots only while no other one does, in any set. So it does in waves. */
  #checkBudget(machine: FleetMachine): void {
    const set = this.sets.find(({ hasWaves, machines }) => hasWaves && machines.includes(machine));
    const peers = this.hasBudget ? this.machines : set?.machines ?? [];
    const other = peers.find(({ isRebooting }) => isRebooting);
    if (machine.isDown || other === undefined || other === machine) return;
    this.violate(`${machine.id} reboots while ${other.id} does`);
  }

  /** No more machines of a set than its limit are down at once, or ever run the same fatal flag. */
  #inspect({ machines, limit, hasCanary, hasWaves }: FleetSet, machine: FleetMachine): void {
    const check = (affected: readonly FleetMachine[], what: string, most = limit): void => {
      if (affected.length > most) {
        this.violate(`${affected.map(({ id }) => id).join(", ")} ${what}`);
      }
    };
    for (const flag of machine.fatalFlags) {
      const victims = this.#victims.get(flag) ?? new Set();
      if (victims.has(machine)) continue;
      this.#victims.set(flag, victims.add(machine));
      check(
        machines.filter((each) => victims.has(each)),
        `have run with "${flag}"`,
        hasWaves ? 1 : limit,
      );
    }
    if (machine.isDown === this.#down.has(machine)) return;
    this.note(`${machine.id} is ${machine.isDown ? "down" : "healthy"}`);
    if (this.#down.delete(machine)) return;
    this.#down.add(machine);
    if (hasCanary) return;
    const down = machines.filter(({ isDown, isUnplugged }) => isDown && !isUnplugged);
    check(down, "are down at once");
  }

  /** Starts the server. */
  start(): void {
    if (this.#runtime !== undefined) return;
    this.#isDead = false;
    const evidence = this.hasEvidence
      ? kubernetesEvidence(() => this.machines)
      : HEALTHY_KUBERNETES;
    const ports = {
      talos: { ...this.#talos(), ...!this.hasEvidence && HEALTHY_TALOS },
      kubernetes: { ...EMPTY_NODES, ...this.nodes, ...evidence },
      clock: this.clock,
    };
    const state = this.#connect();
    this.#runtime = startRuntime({
      state,
      destroys: [DisruptionRequest],
      controllers: [
        machineSetSlotsController(ports),
        ...recordControllers({ clock: ports.clock, history: { list: () => [] } }),
        ...disruptionControllers({ ...ports, teardown: createTeardownPort(state) }),
        clusterMachineConfigStatusController(ports),
        clusterMachineStatusController(ports),
        ...this.more(ports),
      ],
      clock: this.clock,
      random: this.chance.next,
      backoff: { initialMs: 100, maximumMs: 10_000 },
      // Yielding based on real time would make runs nondeterministic.
      sliceMs: Number.POSITIVE_INFINITY,
      onFatal: (error) => this.violate(`fatal: ${error}`),
    });
  }

  /** Makes all further calls of the server fail. Call `kill` afterwards to clean up. */
  cutOff(): void {
    this.#isDead = true;
  }

  /** Kills the server mid-operation. Its in-memory state is lost. */
  async kill(): Promise<void> {
    const runtime = this.#runtime;
    if (runtime === undefined) return;
    this.#runtime = undefined;
    this.#isDead = true;
    let isStopped = false;
    const stopping = runtime.stop().finally(() => void (isStopped = true));
    while (!isStopped) await this.clock.advance(10);
    await stopping;
    for (const { metadata } of this.list(TalosSessionStatus)) await this.state.destroy(metadata);
    this.#known.clear();
  }

  async close(): Promise<void> {
    await this.kill();
    await this.clock.advance(60_000);
    await this.state.close();
  }

  /** Publishes the next status update for a random subset of the machines. */
  async report(): Promise<void> {
    if (this.#runtime === undefined) return;
    for (const machine of this.machines) {
      // Status updates arrive late, and a lost connection is noticed even later.
      if (this.chance.happens(machine.isUp ? 0.6 : 0.2)) await this.#reportOne(machine);
    }
  }

  async #reportOne(machine: FleetMachine): Promise<void> {
    const { id, boot, stage, isReady, components } = machine;
    const isReachable = machine.isUp && !machine.isUnplugged;
    const session = (connected: boolean): Promise<void> =>
      this.put(TalosSessionStatus, id, { connected, boot });
    await this.put(Machine, id, { managementAddress: id, connected: isReachable });
    if (!isReachable) return await session(false);
    if (this.#known.get(id) !== boot) {
      this.#known.set(id, boot);
      await this.put(Link, id, { nodePublicKey: boot });
      return await session(false);
    }
    const status = { ready: isReady, unmetConditions: components.unmetConditions() };
    const spec = { stage: STAGES[stage], status };
    await this.put(TalosMachineStatus, `${id}/machine`, spec, { [LABEL_CACHED_MACHINE]: id });
    await this.onSession(machine);
    await session(true);
  }

  /** The machine that a call of the server reaches. */
  machineOf = ({ machineId, boot }: TalosTarget): FleetMachine => {
    const machine = this.machines.find(({ id }) => id === machineId);
    if (this.#isDead || machine === undefined || machine.boot !== boot) {
      throw new CodedError("unavailable", "There is no connection to this boot");
    }
    return machine;
  };

  #talos(): FleetPorts["talos"] {
    const { machineOf } = this;
    const members = this.sets[0]?.machines ?? [];
    const refuse = () => Promise.reject(new CodedError("unsupported", "No machine leaves here"));
    const query = <T>(target: TalosTarget, read: (machine: FleetMachine) => T): Promise<T> =>
      Promise.try(() => {
        const machine = machineOf(target);
        return machine.query(() => read(machine));
      });
    const queryEtcd = <T>(target: TalosTarget, read: (machine: FleetMachine) => T): Promise<T> =>
      query(target, (machine) => {
        if (!machine.components.runsEtcd) throw NO_ETCD;
        return read(machine);
      });
    return {
      tryConfiguration: async (target, config) =>
        await machineOf(target).tryConfig(new TextDecoder().decode(config)),
      applyConfiguration: async (target, config) => {
        this.note(`${target.machineId} gets a configuration`);
        return await machineOf(target).apply(new TextDecoder().decode(config));
      },
      readConfiguration: async (target) => await machineOf(target).read(),
      probeDns: () => Promise.resolve(""),
      readDisks: () => Promise.resolve([]),
      readComponents: (target) => query(target, ({ components }) => components.readComponents()),
      etcdStatus: (target) =>
        queryEtcd(target, (machine) => ({
          memberId: BigInt(members.indexOf(machine) + 1),
          leader: machine.components.isEtcdHealthy ? 1n : 0n,
          isLearner: false,
          errors: [],
        })),
      etcdMembers: (target) =>
        queryEtcd(target, () =>
          members.map(({ id }, index) => (
            { id: BigInt(index + 1), hostname: id, isLearner: false, peerUrls: [] }
          ))),
      reboot: async (target) => {
        const machine = machineOf(target);
        this.note(`${target.machineId} is told to reboot`);
        await machine.call(() => void machine.reboot());
      },
      etcdLeave: refuse,
      etcdRemoveMember: refuse,
      reset: refuse,
    };
  }

  /** Wraps the state with injected faults for one server process. */
  #connect(): State {
    const fail = (): void => {
      if (this.#isDead) throw new CodedError("unavailable", "The process is dead");
      if (this.chance.happens(this.faultRate / 4)) {
        throw new CodedError("unavailable", "The store does not answer");
      }
    };
    return faultyState(this.state, {
      before: async () => {
        if (this.chance.happens(0.3)) await this.clock.sleep(this.chance.below(5));
        fail();
      },
      after: async () => {
        if (this.chance.happens(0.2)) await this.clock.sleep(this.chance.below(5));
        fail();
      },
    });
  }
}
