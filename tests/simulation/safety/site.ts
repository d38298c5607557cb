// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parties of one run, and the passing of its time. @module */

import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { type EngineMetrics, noMetrics } from "../../../lib/cosi/engine/metrics.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { beginRestoreChecks } from "../../../server/restore/restore_checks.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { Client } from "../server/client.ts";
import { Ledger } from "./ledger.ts";
import { type Machine, mediaFor } from "../world/machine.ts";
import { Membership } from "./membership.ts";
import { Oracle } from "./oracle.ts";
import { runProvider } from "./provider.ts";
import { Server } from "../server/server.ts";
import { User } from "./user.ts";
import { STEP_MS, World } from "../world/world.ts";
import { Backups } from "./restore.ts";
import type { Profile } from "../world/profile.ts";

/** A run has used up its steps. */
export class EndlessRun extends Error {}

/** A world with its user, and a server that is started again after each crash. */
export class Site implements AsyncDisposable {
  readonly world: World;
  readonly client = new Client(this);
  readonly membership = new Membership(this);
  readonly backups: Backups = new Backups(this);
  readonly user: User;
  readonly ledger: Ledger;
  server: Server | undefined;
  stepsLeft = Infinity;
  readonly #oracle: Oracle;
  readonly #metrics: EngineMetrics;
  #restartMs = 0;
  #watch: AbortController | undefined;

  constructor(seed: number, fixed: Partial<Profile> = {}, metrics = noMetrics) {
    this.world = new World(seed, fixed);
    this.user = new User(this.world, this.client);
    this.ledger = new Ledger(
      this.world,
      (id) => this.user.profile.hasRepair && this.#oracle.hasFault(id),
    );
    this.#oracle = new Oracle(this.world, this.user, this.ledger);
    this.#metrics = metrics;
    // Plans yield by real time, which would make a seed unrepeatable.
    longLoops.isSpent = () => false;
  }

  async step(ms = STEP_MS): Promise<void> {
    const { world, user } = this;
    if (--this.stepsLeft < 0) throw new EndlessRun("a command of the user never ends");
    if (this.#watch === undefined) {
      this.#watch = new AbortController();
      void this.ledger.watch(this.#watch.signal);
    }
    if (this.server?.isDead) {
      world.note("the server is dead");
      await this.#stopServer();
      this.#restartMs = world.nowMs + world.chance.pick([0, 0, 10_000, 60_000]);
    }
    if (user.profile.hasProvider) await runProvider(world, this.#oracle);
    if (world.nowMs >= this.#restartMs) {
      this.server ??= new Server(world, this.#oracle, this.#metrics);
    }
    if (user.profile.hasClass && !this.#findSpare()) world.addMachine(user.version);
    for (const machine of user.released) {
      if (user.nodeOf(machine)) continue;
      // A released machine is not used again, even if it has missed its reset.
      world.loseReplicas(machine.id);
      machine.isScrapped = true;
      machine.isDead = true;
      machine.cutPower(Infinity);
    }
    this.backups.scrapForgottenMachines();
    if (world.chance.happens(world.renameRate)) rebootNewMachine(world);
    world.advance();
    user.observeRemovals();
    this.#oracle.observe(world.nowMs - (this.server?.startedMs ?? Infinity));
    await this.server?.adapters.report();
    await world.clock.tick(ms);
  }

  #findSpare(): Machine | undefined {
    const { world, user } = this;
    return world.machines.find((each) =>
      !each.config && !each.isDead && !each.isProvided && each.version === mediaFor(user.version) &&
      !user.nodeOf(each)
    );
  }

  /** Boots a new machine unless a class has a spare, and waits until the server lists it. */
  async plugIn(): Promise<Machine> {
    const machine = this.user.profile.hasClass && this.#findSpare() ||
      this.world.addMachine(this.user.version);
    while (!peekResource(this.world.state, MachineStatus, machine.id)) await this.step();
    return machine;
  }

  /** Stops the server, and replaces its state. */
  async restoreState(backup: readonly RawResource[]): Promise<void> {
    const { world } = this;
    await this.#stopServer();
    this.#watch?.abort();
    this.#watch = undefined;
    await world.restore(backup);
    await beginRestoreChecks(world.state, world.nowMs);
  }

  async #stopServer(): Promise<void> {
    await this.server?.kill();
    this.server = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    Reflect.deleteProperty(longLoops, "isSpent");
    this.#watch?.abort();
    await this.#stopServer();
    await this.world.state.close();
  }
}

/** Reboots a machine that has no Talos yet, which renames its disks. Some have been used meanwhile. */
function rebootNewMachine(world: World): void {
  const machine = world.draw(
    world.machines.filter(({ disks, stage }) => !disks.isInstalled && stage !== "off"),
  );
  if (machine === undefined) return;
  const used = world.chance.happens(0.1) ? world.draw(machine.disks.all) : undefined;
  world.fault(
    `reboot of a new machine${used ? ", with new data" : ""}`,
    used?.serial ?? machine.id,
  );
  if (used !== undefined) used.content = "Ceph";
  machine.cutPower(world.chance.below(6_000));
}
