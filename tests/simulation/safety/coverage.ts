// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts the rows of the guards' table whose calls have reached a machine. It judges nothing. @module */

import {
  asGuarded,
  type Operation,
  OPERATIONS,
} from "../../../controllers/safety/guards/guards.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { Action, Machine } from "../world/machine.ts";
import type { User } from "./user.ts";
import type { World } from "../world/world.ts";

function eventOf(row: string): string {
  return `guards: ${row}`;
}

/** The events that a sweep must draw. A new row of the table is among them at once. */
export const ROW_EVENTS: readonly string[] = Object.keys(OPERATIONS).map(eventOf);

/** Counts a call that has passed the guards of this row. */
export function countRow(world: World, row: Operation | undefined): void {
  if (row !== undefined) world.count(eventOf(row));
}

/** The row of a controller's call. A machine cannot tell why it is drained or rebooted, so the state does. */
export function rowOf(
  world: World,
  user: User,
  action: Action,
  machine: Machine,
): Operation | undefined {
  const disruption = peekResource(world.state, MachineDisruption, machine.id);
  const cause = disruption && asGuarded(disruption.spec).operation;
  switch (action) {
    case "configure":
      return machine.config === undefined ? "install" : undefined;
    case "cordon":
    case "evict":
      return cause === "drain" ? cause : undefined;
    case "restart etcd":
      return "restartEtcd";
    case "shut down":
      return "shutdown";
    case "install":
    case "reboot":
      if (cause === "repair") return cause;
      return machine.isControlPlane && user.controlPlanes === 1
        ? "rebootOnlyControlPlane"
        : "reboot";
    case "remove member":
    case "wipe":
      if (user.isDeletingCluster) return "deleteCluster";
      if (user.released.has(machine)) return "release";
      return action === "wipe" ? "wipe" : "leaveEtcd";
  }
}
