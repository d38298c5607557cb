// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cluster whose user and faults are random: patches with and without reboots, some of which break a
 * component until they are reverted, lost calls, locked and unplugged workers, and server crashes.
 *
 * Every third seed has a disruption budget and requested reboots. In the end nothing disturbs the
 * cluster, and every machine must be healthy with the last configuration.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { INITIAL_SETTINGS, KEYS, parsedFlagOf, type Settings } from "../config.ts";
import type { Program } from "../../../lab/kubernetes/flags.ts";
import { CONTROL_PLANE_PODS } from "../../../lab/kubernetes/runtime.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { Machine } from "../world/machine.ts";
import { CLUSTER, setOf, STEP_MS } from "../world/world.ts";
import { isDown, limitBadFlags, limitUnavailable, requireTurns } from "./availability.ts";
import { itemAt } from "./cell.ts";
import { approveWaits } from "../world/approvals.ts";
import { startCluster } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { FIRST_CONTRACT, releasesOfSeed, type TalosReleases } from "../world/versions.ts";

/** The worker set of a run. Without an option, it has a `maxParallelism` of 1 or 2. */
export interface WorkerOptions {
  readonly workers?: number;
  /** It has no update strategy: after a canary, all its machines may be down at once. */
  readonly hasCanary?: boolean;
  /** It has no limit of its own: a tenth of it may be down, and reboots take turns. */
  readonly hasWaves?: boolean;
}

const LOSS_RATES = [0, 0, 0.05, 0.2] as const;

/** The cluster must converge within this time for each machine: its reboots and many back-offs. */
const REST_MS = 10 * MINUTE_MS;

/** How often the user looks for a request to approve, once the faults have stopped. */
const APPROVAL_MS = 5 * MINUTE_MS;

/** A machine that is down is unlocked after this time, before the rollout would skip it. */
const LOCKED_AND_DOWN_MS = MINUTE_MS;

/** The components that Talos restarts for a new flag. Up to Talos 1.14, etcd is not among them. */
const RESTARTED = ["kubelet", ...CONTROL_PLANE_PODS] as const;

/** Pulls or plugs in the network cable. */
export function setUnplugged(machine: Machine, isUnplugged: boolean): void {
  machine.tunnelCutUntilMs = machine.isolatedUntilMs = isUnplugged ? Infinity : 0;
}

/** Starts a cluster with its invariants. */
export async function startLife(
  seed: number,
  { workers = 3, hasCanary = false, hasWaves = false }: WorkerOptions = {},
  releases: TalosReleases = releasesOfSeed(seed),
): Promise<Life> {
  const hasBudget = seed % 3 === 0;
  const [talos] = releases.good;
  const site = await startCluster({ seed, workers, talos, contract: FIRST_CONTRACT });
  const { user, world: { chance, machines } } = site;
  const parallelism = hasWaves || hasCanary ? 1 : 1 + chance.below(2);
  site.stepMs = STEP_MS;
  site.lateShare = 0.3;
  if (hasCanary) await user.setStrategy("none");
  else if (!hasWaves) await user.setStrategy(parallelism);
  await user.setBudget(hasBudget ? 1 : "unlimited");
  // The evidence must stop a bad change even without the help of a long stabilization period.
  if (chance.happens(0.5)) {
    await user.edit(ClusterMaintenance, CLUSTER, { controlPlaneWatch: "1s" });
  }
  limitUnavailable(site, hasCanary ? Infinity : Math.max(parallelism, Math.floor(workers / 10)));
  limitBadFlags(site, parallelism);
  if (hasBudget || hasWaves) requireTurns(site, hasBudget ? machines : site.workers);
  return new Life(site, hasBudget, hasWaves);
}

/** The random events of one run. */
export class Life implements AsyncDisposable {
  /** The probability that the configuration changes in a step. */
  changeRate = 0.02;
  /** The probability that a change breaks a component. */
  breakRate = 0.2;
  /** The probability that such a change is reverted in a step. */
  revertRate = 0.02;
  /** The machines that are locked, and since when. */
  readonly #locked = new Map<Machine, number>();
  /** The last settings that work. */
  #settings: Settings = INITIAL_SETTINGS;
  #changes = 0;

  constructor(
    readonly site: RolloutSite,
    readonly hasBudget: boolean,
    readonly hasWaves: boolean,
  ) {}

  async step(): Promise<void> {
    const { site, site: { world, user, world: { chance } } } = this;
    if (chance.happens(0.04)) world.lossRate = world.slowRate = chance.pick(LOSS_RATES);
    if (chance.happens(0.02)) {
      site.downtimeMs = chance.below(20_000);
      site.server?.crashAfter(chance.below(10));
    }
    if (chance.happens(this.changeRate)) {
      await (chance.happens(this.breakRate) ? this.breakComponent() : this.change());
    }
    if (chance.happens(this.revertRate)) await user.delete(ConfigPatch, "bad");
    if (chance.happens(0.04)) {
      await this.#disturb(itemAt(site.workers, chance.below(site.workers.length)));
    }
    if (this.hasBudget && chance.happens(0.01)) {
      await user.reboot(itemAt(world.machines, chance.below(world.machines.length)));
    }
    // A lock can land between a change and the restart that follows.
    for (const [machine, sinceMs] of this.#locked) {
      if (isDown(machine) && world.nowMs - sinceMs > LOCKED_AND_DOWN_MS) {
        await this.#lock(machine, false);
      }
    }
    await site.step();
  }

  /** A change that breaks nothing. It reboots the machines, restarts a component, or does neither. */
  async change(): Promise<void> {
    const { user, world: { chance } } = this.site;
    const number = ++this.#changes;
    const kind = chance.pick(
      this.hasWaves
        ? ["udev", "label", "label", "sysctl", "kubelet"]
        : ["udev", "udev", "sysctl", chance.pick(RESTARTED)],
    );
    if (kind === "udev" || kind === "sysctl" || kind === "label") {
      const fields = {
        udev: `udev: {rules: ["${number}"]}`,
        sysctl: `sysctls: {a: "${number}"}`,
        label: `nodeLabels: {a: "${number}"}`,
      };
      this.#settings = { ...this.#settings, [kind]: number };
      return await user.patch(kind, `machine: {${fields[kind]}}`);
    }
    this.#settings = {
      ...this.#settings,
      flags: { ...this.#settings.flags, [kind]: `v: ${number}` },
    };
    await this.#patchFlag(kind, kind, { v: String(number) });
  }

  /** Gives a component a value that it cannot parse, unless another is broken already. */
  async breakComponent(): Promise<void> {
    const { state, chance } = this.site.world;
    if (peekResource(state, ConfigPatch, "bad") !== undefined) return;
    const program = chance.pick(["kubelet", "kube-apiserver", "etcd", ...RESTARTED]);
    const reboots = program === "etcd" || chance.happens(0.4);
    await this.#patchFlag(
      "bad",
      program,
      { [parsedFlagOf(program)]: `no-such-value-${++this.#changes}` },
      reboots ? { udev: { rules: ["999"] } } : {},
    );
  }

  #patchFlag(id: string, program: Program, extraArgs: object, machine: object = {}): Promise<void> {
    const { user } = this.site;
    const section = { [KEYS[program]]: { extraArgs } };
    return program === "kubelet"
      ? user.patch(id, JSON.stringify({ machine: { ...machine, ...section } }))
      : user.patch(id, JSON.stringify({ machine, cluster: section }), {
        [LABEL_MACHINE_SET]: setOf(true),
      });
  }

  /** Toggles the lock or the network cable of a healthy worker. */
  async #disturb(worker: Machine): Promise<void> {
    const { world } = this.site;
    if (isDown(worker)) return;
    // A locked machine that goes down is exempt from the budget.
    if (!this.hasBudget && world.chance.happens(0.5)) {
      return await this.#lock(worker, !this.#locked.has(worker));
    }
    setUnplugged(worker, !worker.isIsolated);
    world.fault(worker.isIsolated ? "unplugged" : "plugged in", worker.id);
  }

  #lock(worker: Machine, isLocked: boolean): Promise<void> {
    if (isLocked) this.#locked.set(worker, this.site.world.nowMs);
    else this.#locked.delete(worker);
    return this.site.user.setLock(worker, isLocked);
  }

  /** Stops the faults, and reports what does not end. */
  async rest(listOthers: () => string[] = () => []): Promise<void> {
    const { site, site: { world } } = this;
    world.note("the faults stop");
    world.lossRate = world.slowRate = 0;
    site.stepMs = 2 * STEP_MS;
    await site.user.delete(ConfigPatch, "bad");
    for (const machine of world.machines) setUnplugged(machine, false);
    for (const machine of this.#locked.keys()) await this.#lock(machine, false);
    const listAll = (): string[] => [...this.#listUnfinished(), ...listOthers()];
    const endMs = world.nowMs + REST_MS * world.machines.length;
    const hasEnded = (): boolean => world.problems.length > 0 || listAll().length === 0;
    while (!await site.pass(APPROVAL_MS, hasEnded)) {
      if (world.nowMs >= endMs) return world.violate("progress", listAll().join(", "));
      // A canary cannot test a change while the other node of its probes is unplugged.
      await approveWaits(site, ["ChangeUntested"]);
    }
  }

  #hasLastSettings({ config, isControlPlane }: Machine): boolean {
    const { flags } = this.#settings;
    const own = isControlPlane ? flags : { ...INITIAL_SETTINGS.flags, kubelet: flags.kubelet };
    return isDeepStrictEqual(config?.settings, { ...this.#settings, flags: own });
  }

  #listUnfinished(): string[] {
    const { site, site: { world: { machines } } } = this;
    const marked = site.list(ClusterMachineConfigStatus).filter(({ spec }) =>
      spec.gate || spec.slotRequest
    );
    return [
      ...machines.filter((each) => !this.#hasLastSettings(each)).map(({ id }) =>
        `${id} lacks the last configuration`
      ),
      ...machines.filter((each) => isDown(each) || !each.isReady).map(({ id }) =>
        `${id} is not healthy`
      ),
      ...marked.map(({ metadata }) => `${metadata.id} is still marked`),
      ...site.list(MachineSetSlots).flatMap(({ spec }) => spec.slots).map(({ machine }) =>
        `${machine} still has a slot`
      ),
      ...site.list(MachineDisruption).map(({ metadata, spec }) =>
        `${metadata.id} is still disrupted: ${spec.reason}`
      ),
    ];
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.site[Symbol.asyncDispose]();
  }
}
