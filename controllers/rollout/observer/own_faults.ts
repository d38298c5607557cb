// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the faults of a machine's own components from those of its workloads. @module */

import { type Check } from "../../safety/evidence/checks.ts";

/** A deployment, a user or an outage elsewhere can fail these checks on a machine that works. */
const OF_WORKLOADS: readonly Check[] = [
  "pods",
  "daemon-sets",
  "pressure",
  "node-settings",
  "health-checks",
];

/** Whether a fault, as CHECK/ITEM, is one of the machine's own components. */
export function isOwnFault(fault: string): boolean {
  return fault !== "" && !OF_WORKLOADS.some((check) => fault.startsWith(`${check}/`));
}
