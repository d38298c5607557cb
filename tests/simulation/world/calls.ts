// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records the calls that change a machine or its Node. Tests judge a rollout by them. @module */

import type { Config } from "./configs.ts";
import type { Action, Machine } from "./machine.ts";
import type { EtcdJudge, Judge } from "../server/network.ts";
import type { World } from "./world.ts";

/** A call that has arrived. */
export interface Call {
  readonly atMs: number;
  readonly machine: Machine;
  readonly action: Action | "uncordon";
  /** The configuration that the call brings, or else the one that the machine has. */
  readonly config: Config | undefined;
  /** The system that the machine would boot. */
  readonly version: string;
  readonly schematic: string;
}

/** The calls of all server processes. A call that no rollout may make is a violation. */
export class CallLog implements Judge {
  readonly all: Call[] = [];
  /** Each hears of a call before it takes effect. */
  readonly listeners: ((call: Call) => void)[] = [];
  readonly etcd: EtcdJudge = {
    judgeMaintenance: (call) => this.#forbid(call),
    judgeOrphanRemoval: () => this.#forbid("remove an etcd member"),
    judgeRestore: (call) => this.#forbid(call),
  };
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The calls of one machine with one of these actions. */
  to(machine: Machine, ...actions: Call["action"][]): Call[] {
    return this.all.filter((call) => call.machine === machine && actions.includes(call.action));
  }

  judge(action: Action, machine: Machine): void {
    if (action !== "configure") this.#add(action, machine);
  }

  judgeConfiguration(machine: Machine, config: Config): void {
    this.#add("configure", machine, config);
  }

  judgeUncordon(machine: Machine): void {
    this.#add("uncordon", machine);
  }

  judgeImmediate(action: "reboot" | "shut down", machine: Machine): void {
    this.#add(action, machine);
  }

  judgeInstallation(): void {
    this.#forbid("overwrite a disk");
  }

  judgeDataWipe(): void {
    this.#forbid("wipe a disk");
  }

  judgeFreeDiskWipe(): void {
    this.#forbid("wipe a disk");
  }

  #add(action: Call["action"], machine: Machine, config = machine.config): void {
    const world = this.#world;
    const { installed: version, installedSchematic: schematic } = machine;
    const call = { atMs: world.nowMs, machine, action, config, version, schematic };
    world.changedMs = world.nowMs;
    world.record(`CALL ${action}`, `${machine.id} ${describeChange(machine.config, config)}`);
    this.all.push(call);
    for (const listener of this.listeners) listener(call);
  }

  #forbid(call: string): void {
    this.#world.violate("intent", `nobody has asked to ${call}`);
  }
}

/** The first lines that differ. Long words are keys and certificates. */
function describeChange(before: Config | undefined, after: Config | undefined): string {
  if (before === after || before === undefined || after === undefined) return "";
  const listMissing = (sign: string, from: Config, other: Config): string[] =>
    [...new Set(from.text.split("\n")).difference(new Set(other.text.split("\n")))].slice(0, 3)
      .map((line) => `${sign}[${line.trim().replace(/\S{60,}/, "…")}]`);
  return [...listMissing("+", after, before), ...listMissing("-", before, after)].join(" ");
}
