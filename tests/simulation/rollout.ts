// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One simulated life of a cluster whose configuration changes, repeatable by its seed.
 *
 * Changes with and without reboots, some of which break a component until they are reverted, lost calls,
 * locked and unplugged workers, and a server that is killed at random. `Fleet` checks the invariants.
 * Every third seed has a disruption budget, and users who request reboots. Every fourth has waves.
 * In the end nothing disturbs the cluster, and every machine must be healthy with the last configuration.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Program } from "../../lab/kubernetes/flags.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { INITIAL_SETTINGS, renderConfig, type Settings } from "./config.ts";
import { clusterSecrets, endpointOf } from "./evidence_ports.ts";
import { Fleet, type FleetSet, type WorkerOptions } from "./fleet.ts";
import type { FleetMachine } from "./fleet_machine.ts";
import type { SimulationResult } from "./simulation.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionRequest, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";

/** The name of the cluster. */
export const CLUSTER = "one";
/** The annotations of the cluster. */
export function annotationsOf({ hasBudget }: Fleet): Record<string, string> {
  return hasBudget ? { [SETTINGS.maxUnavailable.key]: "1" } : {};
}

const OWNER = "config.ClusterMachineConfigStatusController";
const FAULT_RATES = [0, 0, 0.05, 0.2] as const;
/** The virtual duration of one step. */
export const STEP_MS = 1_000;
/** The virtual time within which the cluster must converge, for six machines: their reboots and many back-offs. */
const REST_MS = 1_800_000;

/**
 * A machine that is down is unlocked after this time, before the rollout would skip it at two
 * minutes.
 */
const LOCKED_AND_DOWN_MS = 60_000;

/** The components that Talos restarts for a new flag. etcd gets its flags only with a reboot. */
const RESTARTED = [
  "kubelet",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
] as const;

/** Only a set of 20 has waves of changes that are not inert. */
export function wavesOf(seed: number): WorkerOptions {
  return seed % 4 === 1 ? { hasWaves: true, workers: seed % 16 === 13 ? 20 : 6 } : {};
}

/** Runs one seed. */
export async function simulateRollout(seed: number, steps = 300): Promise<SimulationResult> {
  const life = new Life(seed, wavesOf(seed));
  await life.begin();
  try {
    for (let step = 0; step < steps; step++) await life.step();
    life.fleet.note("rest");
    const problems = await life.rest();
    return { seed, problems: [...life.fleet.violations, ...problems], trace: life.fleet.trace };
  } finally {
    await life.fleet.close();
  }
}

/** The cluster with its users. */
export class Life {
  readonly fleet: Fleet;
  /** The machines that are locked, and since when. */
  readonly #locked = new Map<string, number>();
  /** The probability that the configuration changes in a step. */
  changeRate = 0.01;
  /** The probability that a change breaks a component. */
  breakRate = 0.2;
  /** The probability that such a change is reverted in a step. */
  revertRate = 0.01;
  /** The last settings that work. */
  #settings = INITIAL_SETTINGS;
  /** The patch on top of them that breaks a component. */
  #badPatch:
    | { readonly program: Program; readonly flag: string; readonly reboots: boolean }
    | undefined;
  #changes = 0;

  constructor(seed: number, workers: WorkerOptions = {}) {
    this.fleet = new Fleet(seed, this.#config, workers);
  }

  get #hasWaves(): boolean {
    return this.fleet.sets.some(({ hasWaves }) => hasWaves);
  }

  get #config(): string {
    const { udev, flags } = this.#settings;
    const bad = this.#badPatch;
    return renderConfig({
      ...this.#settings,
      ...bad &&
        { udev: bad.reboots ? -1 - udev : udev, flags: { ...flags, [bad.program]: bad.flag } },
    });
  }

  async begin(): Promise<void> {
    const { fleet } = this;
    await fleet.open();
    await fleet.put(Cluster, CLUSTER, {}, {}, annotationsOf(fleet));
    await fleet.put(RiskPolicy, RISK_POLICY_ID, {
      strictDisruptions: fleet.hasBudget,
      rolloutWaves: this.#hasWaves,
    });
    await fleet.put(ClusterBootstrapStatus, CLUSTER, { bootstrapped: true });
    await fleet.put(TalosConfig, CLUSTER, { ca: "YQ==", crt: "YQ==", key: "YQ==" });
    await fleet.put(ClusterSecret, CLUSTER, { data: await clusterSecrets() });
    const endpoints = fleet.sets[0]?.machines.map(({ id }) => endpointOf(id)) ?? [];
    await fleet.put(LoadBalancerConfig, CLUSTER, { endpoints });
    // The evidence must stop a bad change even without the help of a long stabilization period.
    if (fleet.chance.happens(0.5)) {
      await fleet.put(ClusterMaintenance, CLUSTER, { controlPlaneWatch: "1s" });
    }
    for (const set of fleet.sets) {
      const rolling = { maxParallelism: set.hasWaves ? 0 : set.limit };
      const spec = set.hasCanary ? {} : { updateStrategy: 1, updateStrategyConfig: { rolling } };
      await fleet.put(MachineSet, set.name, spec, labelsOf(set));
      for (const machine of set.machines) await this.#add(set, machine);
    }
    fleet.start();
  }

  async #add(set: FleetSet, { id, boot, config }: FleetMachine): Promise<void> {
    const { fleet } = this;
    const labels = { ...labelsOf(set), [LABEL_MACHINE_SET]: set.name };
    const data = new TextEncoder().encode(config);
    const applied = {
      clusterMachineConfigVersion: "1",
      clusterMachineConfigSha256: createHash("sha256").update(data).digest("hex"),
      appliedInBoot: boot,
      ...set.hasWaves && { redactedCurrentMachineConfig: config },
    };
    await fleet.put(MachineSetNode, id, {}, labels);
    await fleet.put(ClusterMachineConfig, id, { data }, labels);
    await fleet.put(ClusterMachineConfigStatus, id, applied, labels, {}, OWNER);
    await fleet.put(ClusterMachine, id, {}, labels);
  }

  async step(): Promise<void> {
    const { fleet } = this;
    const { chance } = fleet;
    if (chance.happens(0.02)) fleet.faultRate = chance.pick(FAULT_RATES);
    if (chance.happens(0.01)) {
      fleet.note("the server is killed");
      await fleet.kill();
    }
    if (chance.happens(0.1)) fleet.start();
    if (chance.happens(this.changeRate)) {
      await (chance.happens(this.breakRate) ? this.breakComponent() : this.change());
    }
    if (chance.happens(this.revertRate)) await this.#revert();
    if (chance.happens(0.02)) await this.#disturb();
    if (fleet.hasBudget && chance.happens(0.005)) await this.#requestReboot();
    await this.#unlockAbsent();
    await fleet.report();
    await fleet.advance(STEP_MS);
  }

  /** A change that breaks nothing. It reboots the machines, restarts a component, or does neither. */
  async change(): Promise<void> {
    const { chance } = this.fleet;
    const number = ++this.#changes;
    const kind = chance.pick(
      this.#hasWaves
        ? ["udev", "label", "label", "sysctl", "kubelet"]
        : ["udev", "udev", "sysctl", chance.pick(RESTARTED)],
    );
    const changed: Partial<Settings> = kind === "udev" || kind === "sysctl" || kind === "label"
      ? { [kind]: number }
      : { flags: { ...this.#settings.flags, [kind]: `v: ${number}` } };
    this.#settings = { ...this.#settings, ...changed };
    await this.#publish(`the user changes ${kind}`);
  }

  /** Gives a component a flag that it does not know, unless another is broken already. */
  async breakComponent(): Promise<void> {
    if (this.#badPatch !== undefined) return;
    const { chance } = this.fleet;
    const program = chance.pick(["kubelet", "kube-apiserver", "etcd", ...RESTARTED]);
    const reboots = program === "etcd" || chance.happens(0.4);
    this.#badPatch = { program, flag: `no-such-flag-${++this.#changes}: x`, reboots };
    await this.#publish(`the user breaks ${program} ${reboots ? "with" : "without"} a reboot`);
  }

  async #revert(): Promise<void> {
    if (this.#badPatch === undefined) return;
    this.#badPatch = undefined;
    await this.#publish("the user reverts the bad change");
  }

  async #publish(note: string): Promise<void> {
    const { fleet } = this;
    fleet.note(note);
    const data = new TextEncoder().encode(this.#config);
    for (const set of fleet.sets) {
      const labels = { ...labelsOf(set), [LABEL_MACHINE_SET]: set.name };
      for (const { id } of set.machines) {
        await fleet.put(ClusterMachineConfig, id, { data }, labels);
      }
    }
  }

  async #requestReboot(): Promise<void> {
    const { fleet } = this;
    const { id, boot } = fleet.machines[fleet.chance.below(fleet.machines.length)] ?? {};
    if (!id || !boot || fleet.list(DisruptionRequest).some((each) => each.metadata.id === id)) {
      return;
    }
    fleet.note(`the user requests a reboot of ${id}`);
    const ticket = `reboot-${fleet.clock.nowMs()}`;
    await fleet.put(DisruptionRequest, id, { purpose: DisruptionPurpose.REBOOT, ticket, boot });
  }

  /** Toggles the lock or the network cable of a random healthy worker. */
  async #disturb(): Promise<void> {
    const { fleet } = this;
    const workers = fleet.sets[1];
    const machine = workers?.machines[fleet.chance.below(workers.machines.length)];
    if (workers === undefined || machine === undefined || machine.isDown) return;
    // A locked machine that goes down is exempt from the budget.
    if (fleet.hasBudget || fleet.chance.happens(0.5)) {
      machine.isUnplugged = !machine.isUnplugged;
      fleet.note(`${machine.id} is ${machine.isUnplugged ? "unplugged" : "plugged in"}`);
    } else {
      await this.#lock(workers, machine, !this.#locked.has(machine.id));
    }
  }

  /**
   * Unlocks workers that stay down: a lock can land between a change and the restart that follows.
   */
  async #unlockAbsent(): Promise<void> {
    const { sets, clock } = this.fleet;
    for (const set of sets) {
      for (const machine of set.machines.filter(({ isDown }) => isDown)) {
        const lockedMs = clock.nowMs() - (this.#locked.get(machine.id) ?? Infinity);
        if (lockedMs > LOCKED_AND_DOWN_MS) await this.#lock(set, machine, false);
      }
    }
  }

  async #lock(set: FleetSet, { id }: FleetMachine, isLocked: boolean): Promise<void> {
    this.fleet.note(`${id} is ${isLocked ? "locked" : "unlocked"}`);
    if (isLocked) this.#locked.set(id, this.fleet.clock.nowMs());
    else this.#locked.delete(id);
    await this.fleet.put(
      MachineSetNode,
      id,
      {},
      { ...labelsOf(set), [LABEL_MACHINE_SET]: set.name },
      isLocked ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {},
    );
  }

  /** Stops the faults, waits for convergence, and returns the remaining problems. */
  async rest(): Promise<string[]> {
    const { fleet } = this;
    fleet.faultRate = 0;
    fleet.start();
    await this.#revert();
    for (const set of fleet.sets) {
      for (const machine of set.machines) {
        machine.isUnplugged = false;
        if (this.#locked.has(machine.id)) await this.#lock(set, machine, false);
      }
    }
    const endMs = fleet.clock.nowMs() + REST_MS * fleet.machines.length / 6;
    while (fleet.clock.nowMs() < endMs && this.#unfinished().length > 0) {
      await fleet.report();
      await fleet.advance(STEP_MS);
    }
    return this.#unfinished();
  }

  #unfinished(): string[] {
    const { fleet } = this;
    const wanted = this.#config;
    const behind = fleet.machines.filter(({ config }) => config !== wanted);
    const unhealthy = fleet.machines.filter(({ isDown, isReady }) => isDown || !isReady);
    const marked = fleet.list(ClusterMachineConfigStatus).filter(({ spec }) =>
      spec.gate || spec.slotRequest
    );
    const held = fleet.list(MachineSetSlots).flatMap(({ spec }) => spec.slots);
    return [
      ...behind.map(({ id }) => `${id} has not taken the last configuration`),
      ...unhealthy.map(({ id }) => `${id} is not healthy`),
      ...marked.map(({ metadata }) => `${metadata.id} is still marked`),
      ...held.map(({ machine }) => `${machine} still has a slot`),
      ...fleet.list(MachineDisruption).map(({ metadata, spec }) =>
        `${metadata.id} is still disrupted: ${spec.reason}`
      ),
    ];
  }
}

function labelsOf({ isControlPlane }: FleetSet): Readonly<Record<string, string>> {
  const role = isControlPlane ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
  return { [LABEL_CLUSTER]: CLUSTER, [role]: "" };
}
