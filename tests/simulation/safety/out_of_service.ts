// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's own list of the machines that are out of service, and the commands that change it. @module */

import type { Client } from "../server/client.ts";
import type { Machine } from "../world/machine.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";

interface Decision {
  readonly powerOff: boolean;
  /** When the server accepted it, and its end. Each is infinite until then. */
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** A decision ends only when the user ends it, or the machine has left its cluster. */
export class OutOfService {
  readonly #world: World;
  readonly #client: Client;
  #decisions = new Map<Machine, Decision>();

  constructor(world: World, client: Client) {
    this.#world = world;
    this.#client = client;
  }

  has(machine: Machine): boolean {
    return this.#decisions.get(machine)?.untilMs === Infinity;
  }

  /** Whether the server has had the time to see the decision. */
  isInEffect(machine: Machine): boolean {
    const { sinceMs = Infinity } = this.#decisions.get(machine) ?? {};
    return this.has(machine) && this.#world.nowMs - sinceMs > UNSEEN_MS;
  }

  mayPowerOff(machine: Machine): boolean {
    const decision = this.#decisions.get(machine);
    return decision?.powerOff === true && this.#world.nowMs - decision.untilMs <= UNSEEN_MS;
  }

  /** `machine out-of-service`. Returns whether the server has accepted it. */
  async begin(machine: Machine, powerOff: boolean, now: boolean): Promise<boolean> {
    this.#world.command(`out-of-service${powerOff ? " --power-off" : ""}`, machine.id);
    const decision = { powerOff, sinceMs: Infinity, untilMs: Infinity };
    this.#decisions.set(machine, decision);
    let attempts = 0;
    const isAccepted = await this.#client.insist(({ machines }) => {
      attempts++;
      return machines.takeOutOfService({ machine: machine.id, reason: "new fan", powerOff, now });
    });
    if (isAccepted) this.#decisions.set(machine, { ...decision, sinceMs: this.#world.nowMs });
    // An interrupted attempt may have stored the decision.
    else if (attempts > 1) await this.end(machine);
    else this.forget(machine);
    return isAccepted;
  }

  /** `machine return-to-service`, and the power switch. */
  async end(machine: Machine): Promise<void> {
    const decision = this.#decisions.get(machine);
    if (decision === undefined) return;
    this.#world.command("return-to-service", machine.id);
    this.#decisions.set(machine, { ...decision, sinceMs: Infinity });
    await this.#client.insist(({ machines }) => machines.returnToService({ machine: machine.id }));
    this.#decisions.set(machine, { ...decision, untilMs: this.#world.nowMs });
    machine.switchOn();
  }

  forget(machine: Machine): void {
    this.#decisions.delete(machine);
  }

  /** The result returns to the present decisions. */
  checkpoint(): () => void {
    const decisions = new Map(this.#decisions);
    return () => this.#decisions = new Map(decisions);
  }
}
