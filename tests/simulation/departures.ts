// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of machine removal, while calls fail, responses are lost, machines lose power
 * and the server is killed.
 *
 * It runs the real controller against etcd's membership rules, and writes the resources that the
 * server's adapters would write.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { clusterMachineConfigStatusController } from "../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { faultyState } from "../../lib/cosi/testing_faults.ts";
import { createResource, listResources } from "../../lib/cosi/typed.ts";
import { EtcdCluster } from "../../lab/etcd/cluster.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { Chance } from "./chance.ts";
import { DepartingMachine } from "./departing_machine.ts";
import { VirtualClock } from "./virtual_clock.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../controllers/safety/evidence/testing.ts";

const CLUSTER = "c";
const CONTROLLER = "config.ClusterMachineConfigStatusController";

/** The virtual time within which all removals must finish: many times the longest timeout. */
const REST_MS = 60 * 60_000;

/** Runs one seed; returns what went wrong. */
export async function simulateDepartures(seed: number): Promise<readonly string[]> {
  const world = new Departures(seed);
  await world.open();
  try {
    return await world.run();
  } finally {
    await world.close();
  }
}

class Departures {
  readonly #clock = new VirtualClock();
  readonly #chance: Chance;
  readonly #problems: string[] = [];
  readonly #etcd: EtcdCluster;
  readonly #machines: DepartingMachine[];
  #state: StateCore | undefined;
  #runtime: Runtime | undefined;
  #faultRate = 0.2;
  #isDead = false;

  constructor(seed: number) {
    this.#chance = new Chance(seed);
    let lastId = 0n;
    this.#etcd = new EtcdCluster({ changed: () => {}, randomId: () => ++lastId });
    this.#machines = ["a", "b", "c", "d", "w"].map((id) =>
      new DepartingMachine(id, id !== "w", {
        clock: this.#clock,
        chance: this.#chance,
        etcd: this.#etcd,
        onViolation: (text) => this.#problems.push(text),
      })
    );
  }

  async open(): Promise<void> {
    const state = await openState({ store: openMemoryStore(), clock: this.#clock });
    this.#state = state;
    await createResource(state, Cluster, CLUSTER, { spec: {} });
    await createResource(state, ClusterBootstrapStatus, CLUSTER, { spec: { bootstrapped: true } });
    for (const machine of this.#machines) await this.#admit(state, machine);
  }

  async run(): Promise<readonly string[]> {
    const state = this.#open;
    this.#start();
    await this.#pass(5_000);
    const leaving = this.#machines.filter(() => this.#chance.happens(0.5));
    // The first control plane always stays, so that etcd survives.
    const first = this.#machines[0];
    const gone = leaving.filter((machine) => machine !== first);
    for (const { id } of gone) {
      await state.teardown(refOf(ClusterMachine, id), { owner: "" });
      await this.#pass(this.#chance.below(30_000));
    }
    for (let moment = 0; moment < 30; moment++) await this.#live();
    this.#faultRate = 0;
    for (const machine of this.#machines) machine.powerOn();
    this.#start();
    for (let minute = 0; minute < REST_MS / 60_000; minute++) {
      await this.#pass(60_000);
      if (gone.every(({ id }) => state.peek(refOf(ClusterMachine, id)) === undefined)) break;
    }
    return [...this.#problems, ...this.#left(gone)];
  }

  async close(): Promise<void> {
    await this.#stop(false);
    await this.#open.close();
  }

  get #open(): StateCore {
    if (this.#state === undefined) throw new TypeError("The state is not open");
    return this.#state;
  }

  /** Runs one step with random faults. */
  async #live(): Promise<void> {
    const machine = this.#chance.pick([...this.#machines] as [DepartingMachine]);
    if (this.#chance.happens(0.15)) machine.powerOff();
    if (this.#chance.happens(0.5)) machine.powerOn();
    if (this.#chance.happens(0.3)) await this.#stop(this.#chance.happens(0.7));
    this.#start();
    await this.#pass(this.#chance.below(20_000));
  }

  /** Advances the clock, and reports the machines' state every second. */
  async #pass(ms: number): Promise<void> {
    for (let passed = 0; passed <= ms; passed += 1_000) {
      await this.#clock.advance(1_000);
      for (const machine of this.#machines) await machine.report(this.#open, CLUSTER);
    }
  }

  /** Lists the machines whose final state is wrong. */
  #left(gone: readonly DepartingMachine[]): string[] {
    const present = listResources(this.#open, ClusterMachine).map(({ metadata }) => metadata.id);
    const members = this.#etcd.members().map(({ machineId }) => machineId);
    return this.#machines.flatMap((machine) => {
      const { id, isControlPlane, isConfigured } = machine;
      const wanted = !gone.includes(machine);
      const seen = { inCluster: present.includes(id), inEtcd: members.includes(id), isConfigured };
      const isRight = seen.inCluster === wanted && seen.inEtcd === (wanted && isControlPlane) &&
        seen.isConfigured === wanted;
      const why = this.#runtime?.waits.find(CONTROLLER, id)?.reason ?? "";
      return isRight
        ? []
        : [`${id} should ${wanted ? "stay" : "go"}: ${JSON.stringify(seen)} ${why}`];
    });
  }

  async #admit(state: StateCore, machine: DepartingMachine): Promise<void> {
    const { id, isControlPlane } = machine;
    const labels = {
      [LABEL_CLUSTER]: CLUSTER,
      ...(isControlPlane ? { [LABEL_CONTROL_PLANE_ROLE]: "" } : {}),
    };
    await machine.report(state, CLUSTER);
    await createResource(state, ClusterMachine, id, { spec: {}, labels });
    await createResource(state, ClusterMachineIdentity, id, {
      spec: { etcdMemberId: machine.memberId, nodename: id, nodeIps: [machine.address] },
    });
    // Recreate the state that the controller left when it configured the machine in an earlier
    // boot.
    const { metadata, protoSpec } = await state.get(refOf(ClusterMachine, id));
    const held = { ...metadata, finalizers: [CONTROLLER] };
    await state.update({ metadata: held, protoSpec, yamlSpec: "" }, { owner: "" });
    const { schema } = ClusterMachineConfigStatus;
    await state.create({
      metadata: {
        ...metadata,
        ...refOf(ClusterMachineConfigStatus, id),
        owner: CONTROLLER,
      },
      protoSpec: toBinary(
        schema,
        create(schema, { clusterMachineConfigSha256: "hash", appliedInBoot: "first" }),
      ),
      yamlSpec: "",
    }, { owner: CONTROLLER });
  }

  #start(): void {
    if (this.#runtime !== undefined) return;
    this.#isDead = false;
    const fail = (): void => {
      if (this.#isDead) throw new CodedError("unavailable", "The process is dead");
    };
    this.#runtime = startRuntime({
      state: faultyState(this.#open, { before: fail, after: fail }),
      controllers: [clusterMachineConfigStatusController(this.#ports())],
      destroys: [ClusterMachine],
      clock: this.#clock,
      random: this.#chance.next,
      sliceMs: Number.POSITIVE_INFINITY,
      onFatal: (error) => this.#problems.push(`fatal: ${error}`),
    });
  }

  async #stop(crash: boolean): Promise<void> {
    const runtime = this.#runtime;
    if (runtime === undefined) return;
    this.#runtime = undefined;
    this.#isDead = crash;
    let stopped = false;
    const stopping = runtime.stop().finally(() => void (stopped = true));
    while (!stopped) await this.#clock.advance(100);
    await stopping;
  }

  /** Simulates a call to a machine. The request or the response may be lost. */
  async #call<T>(
    { machineId, boot }: TalosTarget,
    does: (machine: DepartingMachine) => T,
  ): Promise<T> {
    const lost = (): void => {
      if (this.#isDead || this.#chance.happens(this.#faultRate)) {
        throw new CodedError("unavailable", "No answer");
      }
    };
    await this.#clock.sleep(this.#chance.below(2_000));
    lost();
    const machine = this.#machines.find(({ id }) => id === machineId);
    if (machine === undefined || !machine.isReachable || machine.boot !== boot) {
      throw new CodedError("unavailable", "Nobody is there");
    }
    const answer = does(machine);
    lost();
    return answer;
  }

  #ports(): Parameters<typeof clusterMachineConfigStatusController>[0] {
    const none = () => Promise.reject(new CodedError("internal", "Nobody asks for this here"));
    return {
      clock: this.#clock,
      kubernetes: {
        ...HEALTHY_KUBERNETES,
        setUnschedulable: none,
        deleteNode: none,
      },
      talos: {
        ...HEALTHY_TALOS,
        reboot: none,
        tryConfiguration: none,
        applyConfiguration: none,
        probeDns: () => Promise.resolve(""),
        readDisks: () => Promise.resolve([]),
        readConfiguration: (target) =>
          this.#call(
            target,
            ({ isConfigured }) =>
              isConfigured ? "version: v1alpha1\nmachine: {type: worker}\n" : undefined,
          ),
        reset: (target) => this.#call(target, (machine) => machine.reset()),
        etcdLeave: (target) =>
          this.#call(target, (machine) => {
            machine.requireEtcd();
            this.#etcd.remove(machine.memberId);
          }),
        etcdStatus: (target) =>
          this.#call(target, (machine) => {
            machine.requireEtcd();
            return { ...this.#etcd.status(machine.memberId), errors: [] };
          }),
        etcdMembers: (target) =>
          this.#call(target, (machine) => {
            machine.requireEtcd();
            return this.#etcd.list().map((member) => ({ ...member, peerUrls: [member.peerUrl] }));
          }),
        etcdRemoveMember: (target, id) =>
          this.#call(target, (machine) => {
            machine.requireEtcd();
            this.#etcd.remove(id);
          }),
      },
    };
  }
}
