// SPDX-License-Identifier: AGPL-3.0-or-later

/** The invariants of every rollout: few machines are down or broken, and each is drained first. @module */

import type { Machine } from "../world/machine.ts";
import type { Call } from "../world/calls.ts";
import type { RolloutSite } from "../world/site.ts";

/** Whether one of a machine's components does not work. */
export function isDown({ components }: Machine): boolean {
  return components?.isHealthy !== true;
}

/** Reports when two control planes, or more workers than this, are down by the server's doing. */
export function limitUnavailable(site: RolloutSite, workers: number): void {
  const wasUp = new Set<Machine>();
  const counts = (machine: Machine): boolean => {
    if (!isDown(machine)) wasUp.add(machine);
    const hasOtherCause = machine.isDead || machine.isSwitchedOff || machine.isIsolated;
    return isDown(machine) && wasUp.has(machine) && !hasOtherCause;
  };
  let before: Machine[] = [];
  site.onStep.push(() => {
    const wereDown = before;
    before = site.world.machines.filter(isDown);
    for (const [set, limit] of [[site.controlPlanes, 1], [site.workers, workers]] as const) {
      const down = set.filter(counts);
      if (down.length <= limit || down.every((each) => wereDown.includes(each))) continue;
      site.world.violate("availability", `${down.map(({ id }) => id)} are down at once`);
    }
  });
}

/** Reports when a healthy machine that still runs its application gets one of these calls. */
export function requireDrains({ world, calls }: RolloutSite, ...actions: Call["action"][]): void {
  calls.listeners.push(({ action, machine }) => {
    const isHealthy = machine.isReady && !isDown(machine);
    const hasPod = world.nodes.get(machine.id)?.pods.has("application");
    if (actions.includes(action) && isHealthy && hasPod) {
      world.violate("drain", `${action} ${machine.id} although it is not drained`);
    }
  });
}

/** Reports when two control planes, or more workers than this, have ever got the same fatal flag. */
export function limitBadFlags({ world, calls }: RolloutSite, workers: number): void {
  const victims = new Map<string, Set<string>>();
  calls.listeners.push(({ machine: { id, isControlPlane }, config }) => {
    for (const flag of config?.text.match(/no-such-value[\w-]*/g) ?? []) {
      const ids = victims.getOrInsert(`${flag} ${isControlPlane}`, new Set());
      if (ids.has(id) || ids.add(id).size <= (isControlPlane ? 1 : workers)) continue;
      world.violate("spread", `${[...ids]} have run with "${flag}"`);
    }
  });
}

/** Reports when one of these machines is rebooted while it is healthy and another one reboots. */
export function requireTurns({ world, calls }: RolloutSite, machines: readonly Machine[]): void {
  calls.listeners.push(({ action, machine }) => {
    if (action !== "reboot" || isDown(machine) || !machines.includes(machine)) return;
    const other = machines.find(({ isGoingDown }) => isGoingDown);
    if (other !== undefined) {
      world.violate("budget", `${machine.id} reboots while ${other.id} does`);
    }
  });
}
