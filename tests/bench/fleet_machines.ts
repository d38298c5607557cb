// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machines of `fleet_bench.ts`, in a process of their own: each request powers a fleet on.
 *
 * @module
 */

import { loopTurn } from "../../base/turn.ts";
import { type FleetOptions, startFleet } from "../../lab/fleet.ts";
import { serveLines } from "./line_process.ts";

/** Turns of the event loop between two machines; a turn in which nothing else happens takes microseconds. */
const TURNS = 3;

/**
 * Powers machines on as fast as this thread can serve them, whatever the server does. Real ones have a
 * processor each; thousands in one turn here would run into their own time-outs.
 */
async function powerOn(options: FleetOptions): Promise<void> {
  for (const machine of startFleet({ ...options, startsOff: true }).machines) {
    machine.powerOn();
    for (let turn = 0; turn < TURNS; turn++) await loopTurn();
  }
}

if (import.meta.main) {
  await serveLines((options) => powerOn(options as FleetOptions));
  Deno.exit();
}
