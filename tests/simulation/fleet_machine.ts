// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A machine of a simulated cluster, as far as others wait for it.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { ApplyEffect } from "../../talos/api.ts";
import type { Chance } from "./chance.ts";
import type { VirtualClock } from "./virtual_clock.ts";

/** What a {@linkcode FleetMachine} needs. */
export interface FleetMachineOptions {
  readonly id: string;
  readonly config: string;
  readonly clock: VirtualClock;
  readonly chance: Chance;
  /** The probability that a call fails, at this moment. */
  readonly faultRate: () => number;
  /** The machine is about to go down because of what it was told. */
  readonly onLeave: () => void;
}

/** In a configuration with which no machine gets ready. */
export const MISTAKE = "mistake";

/** Where the machine is in its life. */
export type LifeStage = "running" | "rebooting" | "off" | "booting";

/** It takes configurations, reboots where they ask for it, and comes back after a while. */
export class FleetMachine {
  readonly id: string;
  config: string;
  stage: LifeStage = "running";
  isReady = true;
  /** Its user has pulled the plug: its absence is nobody else's doing. */
  isUnplugged = false;
  /** It went down because of what it was told, and is not ready again. */
  isAway = false;
  /** Runs at each boot, and says whether its system lets it get ready. */
  onBoot = (): boolean => true;
  #boots = 1;
  #isBusy = false;
  readonly #options: FleetMachineOptions;

  constructor(options: FleetMachineOptions) {
    this.id = options.id;
    this.config = options.config;
    this.#options = options;
  }

  /** The key of the present boot. */
  get boot(): string {
    return `${this.id}-boot-${this.#boots}`;
  }

  get isUp(): boolean {
    return this.stage === "running" || this.stage === "booting";
  }

  /** What a configuration would do; only the first line matters for a reboot. */
  async tryConfig(config: string): Promise<ApplyEffect> {
    return await this.call(() => this.#needsReboot(config) ? "reboots" : "atOnce");
  }

  async apply(config: string): Promise<void> {
    await this.call(() => {
      const reboots = this.#needsReboot(config);
      this.config = config;
      if (reboots) void this.reboot();
    });
  }

  async read(): Promise<string> {
    return await this.call(() => this.config);
  }

  /** Fails where the machine would; an answer may be lost although the call was heard. */
  async call<T>(answer: () => T): Promise<T> {
    const { clock, chance, faultRate } = this.#options;
    await clock.sleep(chance.below(200));
    if (!this.isUp || this.isUnplugged || chance.happens(faultRate())) {
      throw new CodedError("unavailable", "The machine does not answer");
    }
    if (this.#isBusy) {
      throw new CodedError("failedPrecondition", "another operation is in progress");
    }
    const result = answer();
    await clock.sleep(chance.below(50));
    if (chance.happens(faultRate())) throw new CodedError("unavailable", "The answer is lost");
    return result;
  }

  #needsReboot(config: string): boolean {
    return rebootingPart(config) !== rebootingPart(this.config);
  }

  async reboot(): Promise<void> {
    const { clock, chance, onLeave } = this.#options;
    this.#isBusy = true;
    // It has answered, and looks well for a while yet.
    await clock.sleep(chance.below(2_000));
    this.isAway = true;
    this.isReady = false;
    this.stage = "rebooting";
    onLeave();
    await clock.sleep(chance.below(3_000));
    this.stage = "off";
    await clock.sleep(1_000 + chance.below(15_000));
    this.#boots += 1;
    const isSound = this.onBoot();
    this.stage = "booting";
    this.#isBusy = false;
    await clock.sleep(500 + chance.below(4_000));
    this.stage = "running";
    await clock.sleep(chance.below(4_000));
    // With a mistake in its configuration it stays ill until it gets another one.
    if (this.config.includes(MISTAKE) || !isSound) return;
    this.isReady = true;
    this.isAway = false;
  }
}

function rebootingPart(config: string): string {
  return /udev:.*/.exec(config)?.[0] ?? "";
}
