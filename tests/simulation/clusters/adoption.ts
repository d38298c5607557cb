// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulates importing and detaching a running cluster while the server is killed at random steps.
 *
 * The user writes to the state directly and the machines accept every call, so neither validation nor
 * missing credentials can hide a call that the controllers should not make.
 *
 * @module
 */

// deno-lint-ignore batuta/no-sleep -- One turn of the loop, in which all that is ready runs.
import { setImmediate } from "node:timers/promises";
import { MACHINES_LEFT, planRelease } from "../../../controllers/shared/release.ts";
import { defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import {
  createResource,
  listResources,
  peekResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { Chance } from "../chance.ts";
import { clusterSecrets } from "../evidence_ports.ts";
import type { SimulationResult } from "../simulation.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { Etcd } from "../world/etcd.ts";
import { configText, type SimulatedServer, startSimulatedServer } from "./server.ts";
import { Site } from "./site.ts";

const NAME = "one";
const STEP_MS = 4_000;
const REST_STEPS = 450;

/** The calls that change nothing. */
const READS = /^(?:read|list|has|health$|tryConfiguration$|etcdMembers$|etcdStatus$)/;

const CREDENTIALS = defineController({
  name: "simulation.Credentials",
  primary: Cluster,
  inputs: { machinesLeft: MACHINES_LEFT },
  output: TalosConfig,
  plansTeardown: true,
  plan: (cluster, { machinesLeft }): Plan<typeof TalosConfig> =>
    planRelease(cluster, machinesLeft) ?? { kind: "write", spec: {} },
});

/** Runs one seed. */
export async function simulateAdoption(seed: number): Promise<SimulationResult> {
  const clock = new VirtualClock();
  const state = await openState({ store: openMemoryStore(), clock });
  const site = new Site(state, clock, new Chance(seed), await clusterSecrets());
  const run = new Adoption(site);
  try {
    await run.run();
    return { seed, problems: site.problems, trace: site.trace };
  } finally {
    await run.kill();
    await state.close();
  }
}

class Adoption {
  readonly #site: Site;
  readonly #etcd = new Etcd();
  readonly #controlPlanes: number;
  #server: SimulatedServer | undefined;
  /** From now on, the server must not change a machine. */
  #isProtected = false;

  constructor(site: Site) {
    this.#site = site;
    this.#controlPlanes = site.chance.pick([1, 3]);
    site.etcds.set(NAME, this.#etcd);
    for (let count = this.#controlPlanes + site.chance.below(3); count > 0; count--) {
      site.addMachine();
    }
  }

  async run(): Promise<void> {
    const site = this.#site;
    const { chance, state, machines } = site;
    const story = chance.pick(["abort", "abort", "unlock", "detach"]);
    site.note(story);
    if (story === "detach") await this.#createCluster();
    else await this.#importCluster();
    const before = machines.map(({ boot, role, member }) => ({ boot, role, member }));
    if (story === "unlock") await this.#unlock();
    if (story !== "abort") {
      await this.#annotate({ [ANNOTATION_CLUSTER_LOCKED]: "", [ANNOTATION_CLUSTER_DETACH]: "" });
    }
    this.#isProtected = true;
    await this.#steps(chance.below(4));
    site.note("user deletes the cluster");
    await state.teardown(refOf(Cluster, NAME), { owner: "" });
    if (chance.happens(0.3)) machines[chance.below(machines.length)]?.goDown("off");
    await this.#steps(12, 0.5);
    site.faultRate = 0;
    const types = [Cluster, MachineSet, MachineSetNode, ClusterMachine, ClusterMachineConfigStatus];
    const left = [...types, ...story === "abort" ? [] : [Link]];
    await this.#until("the cluster is gone", () => left.every((type) => !state.snapshot(type)[0]));
    for (const [index, { id, boot, role, member }] of machines.entries()) {
      const was = before[index];
      if (boot !== was?.boot || role !== was.role || member !== was.member) {
        site.violate(`${id} was changed`);
      }
    }
    if (this.#etcd.members.length !== this.#controlPlanes) site.violate("etcd was changed");
  }

  async kill(): Promise<void> {
    await this.#server?.kill();
    this.#server = undefined;
    for (const machine of this.#site.machines) await machine.forget(this.#site.state);
  }

  async #createCluster(): Promise<void> {
    const { state, machines, chance } = this.#site;
    await this.#writeResources({}, 0);
    await this.#until(
      "the cluster is ready",
      () =>
        listResources(state, ClusterMachineStatus).filter(({ spec }) => spec.ready).length ===
          machines.length,
    );
    this.#site.faultRate = chance.pick([0, 0.03, 0.15]);
  }

  /** The machines run a configuration that differs from the generated one in a boot-time setting. */
  async #importCluster(): Promise<void> {
    const site = this.#site;
    const { chance, machines } = site;
    const etcd = this.#etcd;
    for (const [index, machine] of machines.entries()) {
      const isControlPlane = index < this.#controlPlanes;
      const text = configText(NAME, isControlPlane, "own");
      machine.role = { text, cluster: NAME, etcd, isControlPlane };
      if (isControlPlane) machine.member = etcd.add(machine.id, machine.address, false);
      machine.power = "booting";
      while (machine.power === "booting") machine.live(chance, site.clock.nowMs(), true);
    }
    this.#isProtected = true;
    site.faultRate = chance.pick([0, 0.03, 0.15]);
    const annotations = { [ANNOTATION_CLUSTER_LOCKED]: "", [ANNOTATION_IMPORT_IN_PROGRESS]: "" };
    await this.#writeResources(annotations, 0.3);
    await this.#steps(chance.pick([0, 1, 3, 12]), 0.2);
    // A client aborts an import only after it has seen the status.
    await this.#until(
      "the cluster has a status",
      () => site.state.snapshot(ClusterStatus).length > 0,
    );
  }

  /** An unlock that validation would refuse must not reboot a machine either. */
  async #unlock(): Promise<void> {
    const { state, machines } = this.#site;
    await this.#until(
      "every machine is read",
      () => state.snapshot(ClusterMachineConfigStatus).length === machines.length,
    );
    await this.#annotate({});
    await this.#steps(15, 0.1);
  }

  /** @param pauses The probability that the server runs between two writes. */
  async #writeResources(annotations: Record<string, string>, pauses: number): Promise<void> {
    const { state, machines, chance } = this.#site;
    await createResource(state, Cluster, NAME, { spec: { talosVersion: "1.12.11" }, annotations });
    for (const [index, { id }] of machines.entries()) {
      if (chance.happens(pauses)) await this.#steps(1, 0.3);
      const role = index < this.#controlPlanes ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
      const set = `${NAME}-${role === LABEL_WORKER_ROLE ? "workers" : "planes"}`;
      const labels = { [LABEL_CLUSTER]: NAME, [role]: "" };
      if (peekResource(state, MachineSet, set) === undefined) {
        await createResource(state, MachineSet, set, { spec: {}, labels });
      }
      await createResource(state, MachineSetNode, id, {
        spec: {},
        labels: { ...labels, [LABEL_MACHINE_SET]: set },
      });
    }
  }

  async #annotate(annotations: Record<string, string>): Promise<void> {
    const site = this.#site;
    site.note(`user annotates the cluster with [${Object.keys(annotations)}]`);
    const cluster = peekResource(site.state, Cluster, NAME);
    if (cluster === undefined) throw new TypeError("the cluster is gone before its deletion");
    await replaceResource(site.state, Cluster, cluster, { spec: cluster.spec, annotations });
  }

  async #until(what: string, isDone: () => boolean): Promise<void> {
    for (let step = 0; step < REST_STEPS && !isDone(); step++) await this.#steps(1);
    if (isDone()) return;
    for (const { controller, id, reason } of this.#server?.waits.list() ?? []) {
      this.#site.note(`${controller} ${id}: ${reason}`);
    }
    this.#site.violate(`it never happened that ${what}`);
  }

  async #steps(count: number, crashRate = 0): Promise<void> {
    const site = this.#site;
    const { chance, clock, state, machines } = site;
    for (let step = 0; step < count; step++) {
      if (this.#server?.isDead()) {
        site.note("the server is killed");
        await this.kill();
      }
      this.#server ??= startSimulatedServer(site, {
        controllers: [CREDENTIALS],
        onCall: (name) => {
          if (this.#isProtected && !READS.test(name)) site.violate(`the server called ${name}`);
        },
      });
      if (chance.happens(crashRate)) this.#server.crashAfter(chance.below(40));
      const hasApi = machines.some(({ components }) => components?.servesApi);
      const isDeleted = peekResource(state, Cluster, NAME)?.metadata.phase !== "running";
      for (const machine of machines) {
        machine.live(chance, clock.nowMs(), hasApi);
        const isUnregistered = isDeleted && state.peek(refOf(Link, machine.id)) === undefined;
        if (!isUnregistered && chance.happens(0.8)) await machine.report(state);
      }
      for (const share of [0.2, 0.8]) {
        await setImmediate();
        await clock.advance(STEP_MS * share);
        this.#checkCredentials();
      }
      await setImmediate();
    }
  }

  #checkCredentials(): void {
    const { state } = this.#site;
    const isLeaving = state.snapshot(MachineSet).some(({ metadata }) =>
      metadata.phase !== "running"
    );
    if (isLeaving && peekResource(state, TalosConfig, NAME) !== undefined) {
      this.#site.violate("machines leave while the server has their credentials");
    }
  }
}
