// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parties of one seeded run: the simulated world, its user and its oracle. @module */

import { noMetrics } from "../../../lib/cosi/engine/metrics.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { Workloads } from "../applications/workloads.ts";
import { runCtl } from "../cli/ctl.ts";
import type { HookJobs } from "../world/hook_jobs.ts";
import { type Machine, mediaFor } from "../world/machine.ts";
import type { Profile } from "../world/profile.ts";
import { Client } from "../server/client.ts";
import { LOST, type Server } from "../server/server.ts";
import { MINUTE_MS, RolloutSite } from "../world/site.ts";
import { STEP_MS, type World } from "../world/world.ts";
import { observeClock } from "./clock_skew.ts";
import { Ledger } from "./ledger.ts";
import { Membership } from "./membership.ts";
import { Oracle } from "./oracle.ts";
import { runProvider } from "./provider.ts";
import { Backups } from "./restore.ts";
import { User } from "./user.ts";
import { ViewOracle } from "./views.ts";

/** A run has used up its steps. */
export class EndlessRun extends Error {}

/** The user interrupts a command that waits for longer. */
const COMMAND_MS = 3 * MINUTE_MS;

const NODE_AUDIT_CONTROLLERS = ["kubernetes.NodesController", "kubernetes.NodeAuditController"];
const PROVIDER_CONTROLLERS = [
  "provider.ClusterMachineRequestStatusController",
  "provider.MachineRequestController",
  "provider.MachineRequestSetController",
  "provider.RegistrationController",
];

/** The world of the table and the drills, with a provider, spares and an oracle. */
export class Site implements AsyncDisposable {
  readonly base: RolloutSite;
  readonly world: World;
  readonly client = new Client(this);
  readonly membership = new Membership(this);
  readonly backups: Backups = new Backups(this);
  readonly user: User;
  readonly ledger: Ledger;
  hooks: HookJobs | undefined;
  workloads: Workloads | undefined;
  stepsLeft = Infinity;
  /** Nothing fails in this run, and no command needs a decision. */
  isFaultless = false;
  readonly #oracle: Oracle;
  readonly #views: ViewOracle;
  #watch: AbortController | undefined;

  constructor(seed: number, fixed: Partial<Profile> = {}, metrics = noMetrics) {
    const base = this.base = new RolloutSite(seed, fixed);
    const world = this.world = base.world;
    this.user = new User(this);
    this.ledger = new Ledger(world, (id) => world.profile.hasRepair && this.#oracle.hasFault(id));
    base.judge = this.#oracle = new Oracle(world, this.user, this.ledger);
    this.#views = new ViewOracle(base);
    base.metrics = metrics;
    base.serveCli();
    base.extraControllers = [
      ...base.extraControllers,
      ...NODE_AUDIT_CONTROLLERS,
      "system.ServerFault",
      ...world.profile.hasProvider ? PROVIDER_CONTROLLERS : [],
    ];
    base.extraAdapters = () => ({ observeFaults: ({ signal }) => observeClock(world, signal) });
    base.onStep.push(() => {
      this.user.observe();
      for (const call of this.isFaultless ? base.callsForPerson : []) this.judgeCall(call);
      this.#oracle.observe(world.nowMs - (this.server?.startedMs ?? Infinity));
    });
  }

  get server(): Server | undefined {
    return this.base.server;
  }

  /** Judges a call for a person. */
  judgeCall({ code, reason }: { readonly code: string; readonly reason: string }): void {
    if (this.isFaultless) this.world.violate("false call", `${code}: ${reason}`);
  }

  async step(ms = STEP_MS): Promise<void> {
    const { world, user, base } = this;
    if (--this.stepsLeft < 0) throw new EndlessRun("a command of the user never ends");
    if (this.server?.isDead) await this.#loseMemory();
    if (this.#watch === undefined) {
      this.#watch = new AbortController();
      void this.ledger.watch(this.#watch.signal);
    }
    if (user.profile.hasProvider) await runProvider(world, this.#oracle);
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
    await base.step(ms);
    await this.#views.check();
  }

  /**
   * Runs the words after `batuta ctl` until the server has answered. Returns the output, unless the
   * command has failed. The word `FILE` names a file with this text.
   */
  async ctl(args: readonly string[], file?: string): Promise<string | undefined> {
    const { world } = this;
    using cleanup = new DisposableStack();
    const path = file && cleanup.adopt(Deno.makeTempFileSync({ suffix: ".yaml" }), Deno.removeSync);
    if (path) Deno.writeTextFileSync(path, file);
    for (;;) {
      const server = await this.client.connect();
      const { outcome, output } = await runCtl(
        { services: server.services, clock: world.serverClock, step: () => this.step() },
        args.map((word) => word === "FILE" && path || word),
        COMMAND_MS,
      );
      if (outcome !== "failed") return output;
      const isLost = server.isDead || output.includes(LOST.message);
      world.record(
        `reply: ${isLost ? "interrupted" : "refused"}`,
        `${ctl(...args)}: ${output.slice(output.lastIndexOf("batuta: ")).trim()}`,
      );
      this.client.refusal = output;
      if (!isLost) return undefined;
    }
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

  /** As a real server does, one that has crashed starts without the ephemeral resources. */
  async #loseMemory(): Promise<void> {
    const { world, base } = this;
    base.downtimeMs = world.chance.pick([0, 0, 10_000, 60_000]);
    await base.crash();
    this.#watch?.abort();
    this.#watch = undefined;
    await world.restore(base.backUp());
    await base.publishCatalogue();
  }

  /** Stops the server, and replaces its state. */
  async restoreState(backup: readonly RawResource[]): Promise<void> {
    await this.base.stopServer();
    this.#watch?.abort();
    this.#watch = undefined;
    await this.base.restore(backup);
    await this.base.publishCatalogue();
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#watch?.abort();
    return this.base[Symbol.asyncDispose]();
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
