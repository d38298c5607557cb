// SPDX-License-Identifier: AGPL-3.0-or-later

/** One operation in one cluster, and the expectations that the cells of the table share. @module */

import type { Config } from "../world/configs.ts";
import type { Machine } from "../world/machine.ts";
import { limitUnavailable, requireDrains } from "./availability.ts";
import type { Call } from "../world/calls.ts";
import { type ClusterOptions, startCluster } from "../world/cluster.ts";
import { type Operation, type OperationName, OPERATIONS } from "./operations.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";

/** A rollout that starts no machine for this long has stopped: no machine takes as long. */
export const STOPPED_MS = 3 * MINUTE_MS;

/** A machine that has its rollout slot gets its first call within this time. */
export const STARTING_MS = 30_000;

/** A rollout that may continue changes its next machine within this time. */
export const NEXT_MS = 10 * MINUTE_MS;

/** A machine passes its health gate within this time. */
export const GATE_MS = 2 * MINUTE_MS;

/** A cluster without a disruption budget, so that only the rollout itself can stop a change. */
export async function startCell(
  name: OperationName,
  options: ClusterOptions = {},
  maxParallelism = 1,
): Promise<Cell> {
  const site = await startCluster(options);
  await site.user.setStrategy(maxParallelism);
  await site.user.setBudget("unlimited");
  limitUnavailable(site, maxParallelism);
  requireDrains(site, "reboot");
  return new Cell(name, site);
}

/** Reads the progress of an operation from the calls that the machines have received. */
export class Cell implements AsyncDisposable {
  readonly name: OperationName;
  readonly operation: Operation;
  readonly site: RolloutSite;
  /** The machines with which the cluster began. */
  readonly machines: readonly Machine[];
  readonly #before: Config;
  readonly #boots: ReadonlyMap<Machine, number>;

  constructor(name: OperationName, site: RolloutSite) {
    this.name = name;
    this.operation = OPERATIONS[name];
    this.site = site;
    this.machines = [...site.world.machines];
    this.#before = itemAt(this.machines.flatMap(({ config }) => config ?? []), 0);
    this.#boots = new Map(this.machines.map((machine) => [machine, machine.boots]));
  }

  /** The machines that have ever got the change, in that order. */
  get changed(): Machine[] {
    return [
      ...new Set(
        this.site.calls.all.filter((call) => this.isChange(call)).map(({ machine }) => machine),
      ),
    ];
  }

  /** The machines that have got no call at all. */
  get untouched(): Machine[] {
    return this.machines.filter((each) =>
      !this.site.calls.all.some(({ machine }) => machine === each)
    );
  }

  isChange(call: Call): boolean {
    return call.action === this.operation.action && this.operation.brings(call, this.#before);
  }

  /** Whether the machine has got the change, and no later call has taken it back. */
  has(machine: Machine): boolean {
    const last = this.site.calls.to(machine, this.operation.action).at(-1);
    return last !== undefined && this.isChange(last);
  }

  /** Whether the change is in effect, which may take a reboot. */
  runs(machine: Machine): boolean {
    return this.has(machine) &&
      machine.boots >= (this.#boots.get(machine) ?? 0) + this.operation.reboots;
  }

  isComplete(machine: Machine): boolean {
    const { action, brings, completes = brings } = this.operation;
    const last = this.site.calls.to(machine, action).at(-1);
    return last !== undefined && completes(last, this.#before) && !this.isCordoned(machine);
  }

  isCordoned(machine: Machine): boolean {
    return this.site.calls.to(machine, "cordon", "uncordon").at(-1)?.action === "cordon";
  }

  async start(): Promise<void> {
    this.site.world.command("start", this.name);
    await this.operation.start(this.site);
  }

  /** Waits until this many of the machines have got the change, and returns the last of them. */
  async reaches(count: number, among = this.machines): Promise<Machine> {
    const listReached = (): Machine[] => this.changed.filter((each) => among.includes(each));
    while (listReached().length < count) {
      const { length } = this.changed;
      await this.site.until(
        `the change reaches ${count} of ${listIds(among)}`,
        () => this.changed.length > length,
        NEXT_MS,
      );
    }
    return itemAt(listReached(), count - 1);
  }

  async reachesAll(machines = this.machines): Promise<void> {
    await this.reaches(machines.length, machines);
  }

  /** One more machine gets the change. */
  async continues(): Promise<void> {
    await this.reaches(this.changed.length + 1);
  }

  /** These machines get no call. */
  async spares(machines: readonly Machine[], ms: number): Promise<void> {
    const { all } = this.site.calls;
    const { length } = all;
    const isSpared = (): boolean =>
      all.slice(length).every(({ machine, action }) =>
        action === "uncordon" || !machines.includes(machine)
      );
    this.site.expect("some machines are still queued", machines.length > 0);
    await this.site.keeps(`${listIds(machines)} get no call`, isSpared, ms);
  }

  /** No machine follows this one in its set. In the other set, one may be starting just now. */
  async stopsAfter(last: Machine, ms = STOPPED_MS): Promise<void> {
    await this.spares(
      this.untouched.filter((each) => each.isControlPlane === last.isControlPlane),
      STARTING_MS,
    );
    await this.spares(this.untouched, ms - STARTING_MS);
  }

  /** Every machine gets the whole change once, and is uncordoned. */
  async finishes(otherConfigurations = 0): Promise<void> {
    const { site, operation: { reboots, configurations } } = this;
    await this.reachesAll();
    await site.until(
      "the rollout ends",
      () => this.machines.every((each) => this.isComplete(each)),
    );
    await site.pass(GATE_MS);
    const restarts = this.name === "CA rotation" ? 1 : 0;
    for (const machine of this.machines) {
      const { id, isControlPlane } = machine;
      const most = configurations[isControlPlane ? "controlPlane" : "worker"] + otherConfigurations;
      // A call whose reply was lost may be repeated, which changes nothing.
      const texts = site.calls.to(machine, "configure").map(({ config }) => config?.text).filter((
        text,
        at,
        all,
      ) => text !== all[at - 1]);
      site.expect(`${id} keeps the change`, this.has(machine));
      site.expect(`${id} gets at most ${most} configurations`, texts.length <= most);
      site.expect(
        `${id} gets ${reboots} reboots`,
        site.calls.to(machine, "reboot").length === reboots,
      );
      site.expect(
        `${id} gets ${restarts} pod restarts`,
        site.calls.to(machine, "restart pod").length === restarts,
      );
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.site[Symbol.asyncDispose]();
  }
}

/** An item that must exist. A negative index counts from the end. */
export function itemAt<T>(items: readonly T[], index: number): T {
  const item = items.at(index);
  if (item === undefined) throw new TypeError(`There is no item ${index} among ${items.length}`);
  return item;
}

function listIds(machines: readonly Machine[]): string {
  return machines.map(({ id }) => id).join(" ");
}
