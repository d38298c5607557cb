// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides on which machines an undo may pass a pause or a maintenance window. @module */

import { versionOfImage } from "../../../lib/lang/version.ts";
import type { Machine } from "../world/machine.ts";
import type { User } from "./user.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";

/** A machine that is unchanged and sound for this long has passed its health gate, or has recovered. */
const GATE_MS = 120_000;

/** The recent past of a machine. */
interface Past {
  config: Machine["config"];
  /** When it last got a configuration, or could not have passed a health gate. */
  unsettledMs: number;
  exemptMs: number;
}

/** A machine is exempt if it has an undone change, and fails with it or may be in its health gate. */
export class UndoOracle {
  readonly #world: World;
  readonly #user: User;
  readonly #pasts = new Map<Machine, Past>();

  constructor(world: World, user: User) {
    this.#world = world;
    this.#user = user;
  }

  /** Records the present. `isSound` says whether a running server sees the machine healthy. */
  observe(machine: Machine, isSound: boolean): void {
    const [{ nowMs, isJobFailing }, { config }] = [this.#world, machine];
    const past = this.#pasts.get(machine) ?? { config, unsettledMs: nowMs, exemptMs: -Infinity };
    this.#pasts.set(machine, past);
    if (!isSound || isJobFailing || past.config !== config) past.unsettledMs = nowMs;
    past.config = config;
    this.#renew(machine, past);
  }

  /** An exemption lasts until the machine has the undo, and covers the reboot that follows. */
  isExempt(machine: Machine): boolean {
    const past = this.#pasts.get(machine);
    if (past === undefined) return false;
    this.#renew(machine, past);
    return this.#world.nowMs - past.exemptMs <= UNSEEN_MS;
  }

  #renew(machine: Machine, past: Past): void {
    const { nowMs } = this.#world;
    const hasCause = nowMs - past.unsettledMs <= GATE_MS || nowMs - past.exemptMs <= UNSEEN_MS;
    if (hasCause && this.#hasUndoneChange(machine)) past.exemptMs = nowMs;
  }

  #hasUndoneChange(machine: Machine): boolean {
    const { patches, version, talos, kubernetes } = this.#user;
    const isUndone = (image: string): boolean =>
      !image.endsWith(kubernetes.wanted) && kubernetes.undone.has(versionOfImage(image) ?? "");
    return patches.isRevertDue(machine) ||
      Object.values(machine.config?.images ?? {}).some(isUndone) ||
      [machine.version, machine.installed].some((each) =>
        each !== version && talos.undone.has(each)
      );
  }
}
