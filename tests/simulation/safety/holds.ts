// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's own list of pauses and locks, and the commands that change it. @module */

import type { Machine } from "../world/machine.ts";
import { CLUSTER, UNSEEN_MS } from "../world/world.ts";
import type { Terminal } from "./commands.ts";

/** The names with which `rollout pause` finds one rollout. */
export const ROLLOUTS = ["talos", "config", "kubernetes", "reboot", "rotation"] as const;

/** A pause of the cluster, of all clusters or of one rollout, or a lock of the cluster or of a worker. */
export type Hold = "pause" | "global pause" | typeof ROLLOUTS[number] | "lock" | Machine;

/** The options of a cluster's pause. */
interface PauseOptions {
  readonly forMinutes?: number;
  readonly except?: Machine;
}

interface Entry extends PauseOptions {
  /** Infinite while a command that sets or lifts the hold has no reply. */
  readonly sinceMs: number;
  readonly untilMs: number;
}

function commandOf(hold: Hold, isSet: boolean): string[] {
  if (hold === "lock") return ["cluster", isSet ? "lock" : "unlock", CLUSTER];
  if (typeof hold !== "string") return ["rollout", isSet ? "skip" : "resume", hold.id];
  const target = hold === "pause"
    ? CLUSTER
    : hold === "global pause"
    ? "--all"
    : `${CLUSTER}/${hold}`;
  return ["rollout", isSet ? "pause" : "resume", target];
}

/** The holds that the user has set. */
export class Holds {
  readonly #terminal: Terminal;
  #entries = new Map<Hold, Entry>();

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  get all(): Hold[] {
    return [...this.#entries.keys()].filter((hold) => this.has(hold));
  }

  has(hold: Hold): boolean {
    return this.#terminal.world.nowMs < (this.#entries.get(hold)?.untilMs ?? 0);
  }

  /** Whether the hold was in effect before this time, and still is. */
  predates(hold: Hold, atMs: number): boolean {
    return this.has(hold) && (this.#entries.get(hold)?.sinceMs ?? Infinity) < atMs;
  }

  /** Whether a pause from before this time holds the cluster, or this machine of it. */
  isPaused(atMs: number, machine?: Machine): boolean {
    const isExempt = machine !== undefined && this.#entries.get("pause")?.except === machine;
    return this.predates("global pause", atMs) || this.predates("pause", atMs) && !isExempt;
  }

  /** Returns whether the server has accepted the hold. */
  async set(hold: Hold, options: PauseOptions = {}): Promise<boolean> {
    const { world } = this.#terminal;
    if (this.has(hold)) return true;
    const { forMinutes, except } = options;
    const flags = [
      ...forMinutes ? ["--for", `${forMinutes}m`] : [],
      ...except ? ["--except", except.id] : [],
    ];
    // The command counts its time from a moment between its start and its reply.
    const untilMs = world.nowMs + (forMinutes ?? Infinity) * 60_000 - UNSEEN_MS;
    this.#entries.set(hold, { ...options, sinceMs: Infinity, untilMs });
    const isAccepted = await this.#run(hold, [...commandOf(hold, true), ...flags]);
    if (isAccepted) this.#entries.set(hold, { ...options, sinceMs: world.nowMs, untilMs });
    else this.forget(hold);
    return isAccepted;
  }

  /** Lifts a hold, also one that the server has set. Returns whether the server has accepted that. */
  async lift(hold: Hold): Promise<boolean> {
    const entry = this.#entries.get(hold);
    if (entry !== undefined) this.#entries.set(hold, { ...entry, sinceMs: Infinity });
    const isAccepted = await this.#run(hold, commandOf(hold, false));
    // The command refuses a rollout that has ended, and a machine that has left.
    if (entry !== undefined && !isAccepted && this.has("lock")) this.#entries.set(hold, entry);
    else this.forget(hold);
    return isAccepted;
  }

  /** The hold that these words after `batuta ctl` lift, if any. */
  findLiftedBy(args: readonly string[]): Hold | undefined {
    const holds: Hold[] = ["pause", "global pause", "lock", ...this.#terminal.world.machines];
    return holds.find((hold) => String(commandOf(hold, false)) === String(args));
  }

  forget(hold: Hold): void {
    this.#entries.delete(hold);
  }

  /** The result returns to the present holds. */
  checkpoint(): () => void {
    const entries = new Map(this.#entries);
    return () => this.#entries = new Map(entries);
  }

  async #run(hold: Hold, args: readonly string[]): Promise<boolean> {
    const name = typeof hold === "string" ? hold : "a worker";
    this.#terminal.world.command(`${args[1]} (${name})`, args.slice(2).join(" "));
    return await this.#terminal.ctl(args) !== undefined;
  }
}
