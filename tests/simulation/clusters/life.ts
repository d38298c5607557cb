// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `clusters`: users create, scale, patch and delete clusters while machines fail,
 * calls and writes are lost, and the server is killed. Then the faults stop, and every cluster must
 * reach its desired state. Finally all clusters are deleted, and no resource of theirs may remain.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { PROBE_KINDS } from "../../../lib/lang/probe_kinds.ts";
import { OrphanedAccess } from "../../../resources/auth/orphaned_access.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Components } from "../components.ts";
import { clusterSecrets } from "../evidence_ports.ts";
import type { SimulationResult } from "../simulation.ts";
import { BOOTSTRAP, configureServer, LAYOUT, plugIn } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS, RolloutSite } from "../world/site.ts";
import { CLUSTER, UNSEEN_MS, type World } from "../world/world.ts";
import { MembershipOracle } from "./oracle.ts";
import {
  act,
  patchCluster,
  removeCluster,
  removeNode,
  resolveBlockers,
  stayingIn,
} from "./user.ts";

/** The time within which the clusters must converge. */
const REST_MS = 60 * MINUTE_MS;

/** For how long the statuses hide a failure, once the user has acted. */
const UNNOTICED_MS = 4 * MINUTE_MS;

/** How long the static pods of some new control planes take to start. */
const SLOW_PODS_MS = 4 * MINUTE_MS;

/** A cluster leaves these behind: the first by design, and the others because the world writes them. */
const LASTING_TYPES: readonly ResourceType[] = [
  OrphanedAccess,
  KubernetesStatus,
  LoadBalancerStatus,
];

/** Runs one seed, with faults for this many steps. */
export async function simulateClusters(seed: number, steps = 60): Promise<SimulationResult> {
  // Otherwise only the first run of a process would wait for them while its server works.
  await clusterSecrets();
  await using site = new RolloutSite(seed);
  const { world, user } = site;
  site.extraControllers = [BOOTSTRAP];
  await configureServer(site, { [LAYOUT.talos]: [LAYOUT.kubernetes] });
  await user.put(MachineClass, "pool", { spec: { matchLabels: ["pool"] } });
  for (let count = 3 + world.chance.below(3); count > 0; count--) plugIn(world);
  await site.pass(2 * site.stepMs);
  await new Life(site).run(steps);
  return site.resultOf(seed);
}

class Life {
  readonly #site: RolloutSite;
  readonly #oracle: MembershipOracle;
  /** The types of which a server without clusters has no resources. */
  readonly #clusterTypes: readonly ResourceType[];

  constructor(site: RolloutSite) {
    this.#site = site;
    this.#oracle = new MembershipOracle(site);
    this.#clusterTypes = CATALOGUE.filter((type) =>
      site.list(type).length === 0 && !LASTING_TYPES.includes(type)
    );
  }

  async run(steps: number): Promise<void> {
    const site = this.#site;
    const { world, world: { chance } } = site;
    site.onStep.push(delayPods(world));
    site.lateShare = 0.2;
    world.slowRate = 0.2;
    world.lossRate = chance.pick([0, 0, 0.03, 0.15]);
    for (let step = 0; step < steps; step++) {
      if (step === 0 || chance.happens(0.1)) await act(site).catch(ignoreLostRace);
      if (chance.happens(0.02)) await resolveBlockers(site).catch(ignoreLostRace);
      if (chance.happens(0.03)) site.server?.crashAfter(chance.below(80));
      if (chance.happens(0.06)) this.#fail();
      await this.#step(0.1);
    }
    world.note("the faults stop");
    world.lossRate = world.slowRate = 0;
    if (!await this.#rest(listUnfinished)) return;
    if (chance.happens(0.8) && await this.#deceive() && !await this.#rest(listUnfinished)) return;
    if (chance.happens(0.2)) site.server?.crashAfter(chance.below(150));
    for (const cluster of site.list(Cluster)) await removeCluster(site, cluster);
    await this.#rest(() => this.#listLeftBehind());
  }

  /**
   * Fails etcd members while their statuses still say healthy, and then removes or reboots another
   * member. Only a live query to etcd can protect the quorum. Returns false if the cluster has
   * fewer than three ready voters or is busy.
   */
  async #deceive(): Promise<boolean> {
    const site = this.#site;
    const { world, world: { chance, state } } = site;
    const voters = world.machinesIn(CLUSTER).filter(({ isMember, isReady }) => isMember && isReady);
    const isBusy = site.list(MachineSetSlots).some(({ spec }) => spec.slots.length > 0);
    if (voters.length < 3 || isBusy) return false;
    // The budget, the drain and the probes would notice the failure first.
    await site.user.setBudget("unlimited");
    await site.user.edit(Cluster, CLUSTER, {}, { [SETTINGS.drain.key]: "basic" });
    await site.user.edit(ClusterMaintenance, CLUSTER, { skippedProbes: [...PROBE_KINDS] });
    const draw = () => voters.splice(chance.below(voters.length), 1);
    for (const machine of [...voters.length > 4 && chance.happens(0.5) ? draw() : [], ...draw()]) {
      this.#oracle.powerOff(machine);
      world.unreported.add(machine);
    }
    world.count("fault: the statuses hide a failure");
    await site.pass(UNSEEN_MS);
    const action = chance.pick(["patch", "remove", "both"]);
    const node = peekResource(state, MachineSetNode, draw()[0]?.id ?? "");
    if (action !== "remove") await patchCluster(site, CLUSTER);
    if (action !== "patch" && node !== undefined) await removeNode(site, node);
    await site.pass(UNNOTICED_MS);
    world.unreported.clear();
    return true;
  }

  #fail(): void {
    const { world } = this.#site;
    const machine = world.draw(world.machines);
    if (machine === undefined || machine.isDead) return;
    machine.isDead = world.chance.happens(0.4) && canBeLost(machine, world.machines);
    this.#oracle.powerOff(machine);
  }

  async #step(repairRate: number): Promise<void> {
    const { machines, chance } = this.#site.world;
    // No check can see a loss during the removal of another member. The oracle judges that removal.
    for (const machine of machines.filter(({ isDead, etcd }) => isDead && !etcd?.isGivenUp)) {
      if (!canBeLost(machine, machines)) [machine.isDead, machine.isSwitchedOff] = [false, true];
    }
    for (const machine of machines) if (chance.happens(repairRate)) machine.switchOn();
    await this.#site.step();
  }

  /** Runs steps until nothing is wrong, and returns whether that happened in time. */
  async #rest(listWrong: (site: RolloutSite) => string[]): Promise<boolean> {
    const site = this.#site;
    const { world } = site;
    for (const endMs = world.nowMs + REST_MS; world.problems.length === 0;) {
      await resolveBlockers(site).catch(ignoreLostRace);
      await this.#step(1);
      const wrong = listWrong(site);
      if (wrong.length === 0) return true;
      if (world.nowMs > endMs) world.violate("progress", wrong.join(", "));
    }
    return false;
  }

  #listLeftBehind(): string[] {
    const { state, machines } = this.#site.world;
    return [
      ...this.#clusterTypes.flatMap((type) => state.snapshot(type))
        .map(({ metadata }) => `${metadata.type} ${metadata.id} is left`),
      ...machines.filter(({ config, isDead }) => config !== undefined && !isDead)
        .map(({ id }) => `${id} is not wiped`),
    ];
  }
}

/** Talos is ready without static pods, so a member can vote long before it serves the API. */
function delayPods(world: World): () => void {
  const startsMs = new WeakMap<Components, number>();
  const draw = (): number => world.chance.happens(0.3) ? world.nowMs + SLOW_PODS_MS : 0;
  return () => {
    for (const { components } of world.machines) {
      if (components === undefined) continue;
      components.startsPods = world.nowMs >= startsMs.getOrInsertComputed(components, draw);
    }
  };
}

/** Ignores the error of a user's write that lost a race. */
function ignoreLostRace(error: unknown): void {
  if (!["conflict", "alreadyExists", "notFound"].includes(codeOf(error) ?? "")) throw error;
}

/** Whether etcd keeps its quorum without this machine. Otherwise only a backup would help. */
function canBeLost(machine: Machine, machines: readonly Machine[]): boolean {
  const voters = machine.isMember ? machine.etcd?.voters ?? [] : [];
  const lasting = machines.filter((other) =>
    other !== machine && !other.isDead && voters.some((voter) => voter === other.member)
  );
  return voters.length === 0 || lasting.length * 2 > voters.length;
}

function listUnfinished(site: RolloutSite): string[] {
  const { world, world: { state } } = site;
  const wrong = site.list(Cluster).map(({ metadata }) => metadata.id)
    .filter((id) => !peekResource(state, ClusterStatus, id)?.spec.ready)
    .map((id) => `${id} is not ready`);
  for (const set of site.list(MachineSet)) {
    const { id, labels: { [LABEL_CLUSTER]: cluster = "" } } = set.metadata;
    const names = stayingIn(site, set).map(({ metadata }) => world.machine(metadata.id).hostname);
    if (allocationOf(set) !== undefined && ![Infinity, names.length].includes(sizeOf(set))) {
      wrong.push(`${id} has ${names.length} machines`);
    }
    const members = world.etcdIn(cluster).members.map(({ hostname }) => hostname).sort();
    if (isControlPlane(set.metadata) && String(members) !== String(names.sort())) {
      wrong.push(`${id} has ${names}, and its etcd ${members}`);
    }
  }
  for (const { metadata: { id, phase, annotations } } of site.list(MachineSetNode)) {
    const { isReady, stage } = world.machine(id);
    const stays = phase === "running" && !(ANNOTATION_REPLACE in annotations);
    if (!stays || !isReady || stage !== "running") wrong.push(`${id} is on its way`);
  }
  return wrong;
}
