// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of the lifecycle of clusters.
 *
 * Users create, scale, patch and delete clusters while machines fail, calls and writes are lost,
 * and the server is killed. Then the faults stop, and every cluster must reach its desired state.
 * Finally all clusters are deleted, and no resource may remain.
 *
 * @module
 */

// deno-lint-ignore batuta/no-sleep -- One turn of the loop, in which all that is ready runs.
import { setImmediate } from "node:timers/promises";
import { codeOf } from "../../../lib/base/errors.ts";
import { OrphanedAccess } from "../../../resources/auth/orphaned_access.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { createResource, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { Chance } from "../chance.ts";
import { clusterSecrets } from "../evidence_ports.ts";
import type { SimulationResult } from "../simulation.ts";
import { VirtualClock } from "../virtual_clock.ts";
import type { SimulatedMachine } from "./machine.ts";
import { type SimulatedServer, startSimulatedServer } from "./server.ts";
import { Site } from "./site.ts";
import {
  act,
  patchCluster,
  removeCluster,
  removeNode,
  resolveBlockers,
  stayingIn,
} from "./user.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";

/** Virtual time between two steps. */
const STEP_MS = 4_000;

/** The number of steps within which the clusters must converge: half an hour. */
const REST_STEPS = 450;

/** Steps for which a failure may go unnoticed. */
const UNNOTICED_STEPS = 4;

/** The resource types that may remain after all clusters are deleted. */
const CLUSTER_INDEPENDENT_TYPES: readonly ResourceType[] = [
  Link,
  Machine,
  MachineStatus,
  MachineClass,
  OfferedTalosVersion,
  OrphanedAccess,
  TalosSessionStatus,
];

/** Runs one seed. */
export async function simulateClusters(seed: number, steps = 24): Promise<SimulationResult> {
  const clock = new VirtualClock();
  const state = await openState({ store: openMemoryStore(), clock });
  const site = new Site(state, clock, new Chance(seed), await clusterSecrets());
  await createResource(state, OfferedTalosVersion, "1.12.11", { spec: { version: "1.12.11" } });
  await createResource(state, MachineClass, "pool", { spec: { matchLabels: ["pool"] } });
  for (let count = 3 + site.chance.below(3); count > 0; count--) site.addMachine();
  const life = new Life(site);
  try {
    await life.run(steps);
    return { seed, problems: site.problems, trace: site.trace };
  } finally {
    await life.kill();
    await state.close();
  }
}

class Life {
  readonly #site: Site;
  #server: SimulatedServer | undefined;

  constructor(site: Site) {
    this.#site = site;
  }

  async run(steps: number): Promise<void> {
    const site = this.#site;
    const { chance } = site;
    site.faultRate = chance.pick([0, 0, 0.03, 0.15]);
    for (let step = 0; step < steps; step++) {
      if (step === 0 || chance.happens(0.25)) await act(site).catch(ignoreLostRace);
      if (chance.happens(0.05)) await resolveBlockers(site).catch(ignoreLostRace);
      if (chance.happens(0.05)) this.#server?.crashAfter(chance.below(80));
      // Inject failures only between calls: no server can detect one between its check and its
      // action.
      if (site.calls === 0 && chance.happens(0.15)) this.#fail();
      await this.#step(0.15);
    }
    site.note("rest");
    site.faultRate = 0;
    if (!await this.#rest(unfinished)) return;
    if (chance.happens(0.5) && await this.#deceive() && !await this.#rest(unfinished)) return;
    if (chance.happens(0.2)) this.#server?.crashAfter(chance.below(150));
    for (const cluster of listResources(site.state, Cluster)) await removeCluster(site, cluster);
    await this.#rest(leftBehind);
  }

  async kill(): Promise<void> {
    await this.#server?.kill();
    this.#server = undefined;
    for (const machine of this.#site.machines) await machine.forget(this.#site.state);
  }

  /**
   * Fails etcd members while their statuses still say healthy, and then removes or reboots another
   * member. Only a live query to etcd can protect the quorum. Returns false if the cluster has
   * fewer than three ready voters or is busy.
   */
  async #deceive(): Promise<boolean> {
    const site = this.#site;
    const { chance, state } = site;
    const voters = site.machines.filter(({ isMember, isReady, role }) =>
      isMember && isReady && role?.cluster === "one"
    );
    const isQuiet = site.calls === 0 &&
      listResources(state, MachineSetSlots).every(({ spec }) => spec.slots.length === 0);
    if (voters.length < 3 || !isQuiet) return false;
    const draw = () => voters.splice(chance.below(voters.length), 1);
    for (const machine of [...voters.length > 4 && chance.happens(0.5) ? draw() : [], ...draw()]) {
      site.note(`${machine.id} is off, and nobody knows`);
      machine.goDown("off");
      site.unnoticed.add(machine);
    }
    const action = chance.pick(["patch", "remove", "both"]);
    const node = peekResource(state, MachineSetNode, draw()[0]?.id ?? "");
    if (action !== "remove") await patchCluster(site, "one");
    if (action !== "patch" && node !== undefined) await removeNode(site, node);
    for (let step = 0; step < UNNOTICED_STEPS; step++) await this.#step(0);
    site.unnoticed.clear();
    return true;
  }

  #fail(): void {
    const { machines, chance } = this.#site;
    const machine = machines[chance.below(machines.length)];
    if (machine === undefined || machine.power === "lost") return;
    machine.goDown(chance.happens(0.4) && canBeLost(machine, machines) ? "lost" : "off");
    this.#site.note(`${machine.id} is ${machine.power}`);
  }

  async #step(repairRate: number): Promise<void> {
    const site = this.#site;
    const { chance, clock } = site;
    if (this.#server?.isDead()) {
      site.note("the server is killed");
      await this.kill();
    } else this.#server ??= startSimulatedServer(site);
    for (const machine of site.machines) {
      if (machine.power === "off" && chance.happens(repairRate)) {
        site.note(`${machine.id} is switched on`);
        machine.power = "booting";
      }
      const hasApi = site.machines.some(({ role, components }) =>
        role?.etcd === machine.role?.etcd && components?.servesApi
      );
      machine.live(chance, clock.nowMs(), hasApi);
      site.observeApi(machine);
    }
    // Status updates arrive late.
    const heard = site.machines.filter(() => this.#server !== undefined && chance.happens(0.8));
    await Promise.all(
      heard.filter((machine) => !site.unnoticed.has(machine)).map((machine) =>
        machine.report(site.state)
      ),
    );
    for (const share of [0.2, 0.8]) {
      await setImmediate();
      await clock.advance(STEP_MS * share);
    }
    await setImmediate();
  }

  /** Runs steps until `wrong` finds no problems, and returns whether that happened in time. */
  async #rest(wrong: (site: Site) => string[]): Promise<boolean> {
    const site = this.#site;
    for (let step = 0; step < REST_STEPS && site.problems.length === 0; step++) {
      await resolveBlockers(site).catch(ignoreLostRace);
      await this.#step(1);
      if (wrong(site).length === 0) return true;
    }
    if (site.problems.length === 0) site.problems.push(...wrong(site));
    for (const { controller, id, reason } of this.#server?.waits.list() ?? []) {
      site.note(`${controller} ${id}: ${reason}`);
    }
    return false;
  }
}

/** Ignores the error of a user's write that lost a race. */
function ignoreLostRace(error: unknown): void {
  if (!["conflict", "alreadyExists", "notFound"].includes(codeOf(error) ?? "")) throw error;
}

/** Whether etcd keeps its quorum without this machine. Otherwise only a backup would help. */
function canBeLost(machine: SimulatedMachine, machines: readonly SimulatedMachine[]): boolean {
  const voters = machine.isMember ? machine.role?.etcd.voters ?? [] : [];
  const lasting = machines.filter((other) =>
    other !== machine && other.power !== "lost" && voters.some((voter) => voter === other.member)
  );
  return voters.length === 0 || lasting.length * 2 > voters.length;
}

function unfinished(site: Site): string[] {
  const { state, machines, etcds } = site;
  const wrong = listResources(state, Cluster).map(({ metadata }) => metadata.id)
    .filter((id) => !peekResource(state, ClusterStatus, id)?.spec.ready).map((id) =>
      `${id} is not ready`
    );
  for (const set of listResources(state, MachineSet)) {
    const { id, labels } = set.metadata;
    const ids = stayingIn(site, set).map(({ metadata }) => metadata.id);
    if (allocationOf(set) !== undefined && ![Infinity, ids.length].includes(sizeOf(set))) {
      wrong.push(`${id} has ${ids.length} machines`);
    }
    const members = etcds.get(labels[LABEL_CLUSTER] ?? "")?.members.map(({ hostname }) => hostname)
      .sort();
    if (isControlPlane(set.metadata) && String(members) !== String(ids)) {
      wrong.push(`${id} has ${ids}, and its etcd ${members}`);
    }
  }
  for (const { id, isReady } of machines) {
    const node = peekResource(state, MachineSetNode, id)?.metadata;
    if (
      node === undefined ||
      isReady && node.phase === "running" && !(ANNOTATION_REPLACE in node.annotations)
    ) continue;
    wrong.push(`${id} is on its way`);
  }
  return wrong;
}

function leftBehind({ state, machines }: Site): string[] {
  const types = CATALOGUE.filter((type) =>
    type.namespace !== TalosService.namespace && !CLUSTER_INDEPENDENT_TYPES.includes(type)
  );
  return [
    ...types.flatMap((type) => state.snapshot(type)).map(({ metadata }) =>
      `${metadata.type} ${metadata.id} is left`
    ),
    ...machines.filter(({ role, power }) => role !== undefined && power !== "lost").map(({ id }) =>
      `${id} is not wiped`
    ),
  ];
}
