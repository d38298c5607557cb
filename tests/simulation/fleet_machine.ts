// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A machine of a simulated cluster: it takes configurations, reboots, and restarts its components.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Program } from "../../lab/kubernetes/flags.ts";
import type { ApplyEffect } from "../../talos/api.ts";
import type { Chance } from "./chance.ts";
import { Components, isFatal } from "./components.ts";
import { flagsOf, needsReboot } from "./config.ts";
import type { VirtualClock } from "./virtual_clock.ts";

/** The options of a {@linkcode FleetMachine}. */
export interface FleetMachineOptions {
  readonly id: string;
  readonly isControlPlane: boolean;
  readonly config: string;
  readonly clock: VirtualClock;
  readonly chance: Chance;
  /** The probability that a call fails, at this moment. */
  readonly faultRate: () => number;
  /** Called before the machine begins to reboot. */
  readonly onReboot?: (machine: FleetMachine) => void;
}

/** The stage that Talos reports. */
export type LifeStage = "running" | "rebooting" | "off" | "booting";

/** Long enough for a machine to boot and become healthy, in ms. */
const UPTIME_MS = 120_000;

// Made once: their stack traces would take a large part of a run's time.
const NO_ANSWER = new CodedError("unavailable", "The machine does not answer");
const LOST_ANSWER = new CodedError("unavailable", "The answer is lost");

/** A simulated machine that starts out healthy. */
export class FleetMachine {
  readonly id: string;
  readonly components: Components;
  config: string;
  stage: LifeStage = "running";
  /** Its network cable is unplugged, so the server is not to blame for its absence. */
  isUnplugged = false;
  /** The flags of its configuration that crash one of its components. */
  fatalFlags: readonly string[] = [];
  /** Runs at each boot, and says whether the operating system lets the kubelet start. */
  onBoot = (): boolean => true;
  #boots = 1;
  #isBusy = false;
  readonly #options: FleetMachineOptions;

  constructor(options: FleetMachineOptions) {
    const { id, isControlPlane, config, chance, clock } = options;
    this.id = id;
    this.config = config;
    this.#options = options;
    const bootMs = clock.nowMs() - UPTIME_MS - chance.below(20_000);
    this.components = new Components(id, isControlPlane, flagsOf(config), chance, bootMs);
    this.components.powerOn();
    for (let ms = bootMs; ms <= clock.nowMs(); ms += 2_000) {
      this.components.advance(ms, { hasApi: true, hasQuorum: true });
    }
  }

  /** The WireGuard key of the current boot. */
  get boot(): string {
    return `${this.id}-boot-${this.#boots}`;
  }

  get isUp(): boolean {
    return this.stage === "running" || this.stage === "booting";
  }

  get isRebooting(): boolean {
    return this.#isBusy;
  }

  /** Whether Talos reports ready, which does not prove that the machine is healthy. */
  get isReady(): boolean {
    return this.isUp && this.components.unmetConditions().length === 0;
  }

  /** Whether one of its components does not work. */
  get isDown(): boolean {
    return !this.isUp || !this.components.isHealthy;
  }

  /** Lets the components catch up with the clock. */
  advance(cluster: { readonly hasApi: boolean; readonly hasQuorum: boolean }): void {
    const hasApi = cluster.hasApi && !this.isUnplugged;
    this.components.advance(this.#options.clock.nowMs(), { ...cluster, hasApi });
    if (this.stage === "booting" && this.components.areServicesHealthy) this.stage = "running";
  }

  async tryConfig(config: string): Promise<ApplyEffect> {
    return await this.call(() => needsReboot(this.config, config) ? "reboots" : "atOnce");
  }

  async apply(config: string): Promise<ApplyEffect> {
    const { isControlPlane, clock } = this.#options;
    return await this.call(() => {
      const flags = flagsOf(config);
      const programs = isControlPlane ? Object.keys(flags) as Program[] : ["kubelet" as const];
      this.fatalFlags = programs.filter((program) => isFatal(program, flags[program]))
        .map((program) => flags[program]);
      const reboots = needsReboot(this.config, config);
      if (reboots) void this.reboot();
      else this.components.apply(flags, clock.nowMs());
      this.config = config;
      return reboots ? "reboots" : "atOnce";
    });
  }

  async read(): Promise<string> {
    return await this.call(() => this.config);
  }

  /** Fails where the machine would. The answer may be lost although the call had its effect. */
  async call<T>(answer: () => T): Promise<T> {
    const { clock, chance, faultRate } = this.#options;
    await clock.sleep(chance.below(200));
    if (!this.isUp || this.isUnplugged || chance.happens(faultRate())) throw NO_ANSWER;
    if (this.#isBusy) {
      throw new CodedError("failedPrecondition", "another operation is in progress");
    }
    const result = answer();
    await clock.sleep(chance.below(50));
    if (chance.happens(faultRate())) throw LOST_ANSWER;
    return result;
  }

  /** A read of resources, which also works while the machine is about to reboot. */
  query<T>(answer: () => T): T {
    const { chance, faultRate } = this.#options;
    // The health gate reads every second, and one lost answer restarts its stabilization period.
    if (!this.isUp || this.isUnplugged || chance.happens(faultRate() / 20)) throw NO_ANSWER;
    return answer();
  }

  async reboot(): Promise<void> {
    const { clock, chance } = this.#options;
    this.#options.onReboot?.(this);
    this.#isBusy = true;
    // After it has replied, the machine still looks healthy for a moment.
    await clock.sleep(chance.below(2_000));
    this.stage = "rebooting";
    this.components.powerOff();
    await clock.sleep(chance.below(3_000));
    this.stage = "off";
    await clock.sleep(1_000 + chance.below(15_000));
    this.#boots += 1;
    this.components.apply(flagsOf(this.config), clock.nowMs());
    this.components.powerOn(!this.onBoot());
    this.stage = "booting";
    this.#isBusy = false;
  }
}
