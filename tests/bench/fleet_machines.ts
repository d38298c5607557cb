// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machines of `fleet_bench.ts`, in a process of their own: each request powers a fleet on.
 *
 * @module
 */

import { systemClock } from "../../base/clock.ts";
import { loopTurn } from "../../base/turn.ts";
import { type FleetOptions, startFleet } from "../../lab/fleet.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { serveLines } from "./line_process.ts";

/**
 * Machines that are on and have no token yet. Real ones have a processor each; with more in this one
 * thread they would run into their time-outs, whatever the server does.
 */
const AT_ONCE = 1_000;

async function powerOn(options: FleetOptions): Promise<void> {
  let joining: EmulatedMachine[] = [];
  for (const machine of startFleet({ ...options, startsOff: true }).machines) {
    while (joining.length >= AT_ONCE) {
      await systemClock.sleep(20);
      joining = joining.filter(({ calls }) => !calls.has("MetaWrite"));
    }
    joining.push(machine);
    machine.powerOn();
    await loopTurn();
  }
}

if (import.meta.main) {
  // Each refusal of a machine would take longer for its stack than for its answer.
  Error.stackTraceLimit = 0;
  await serveLines((options) => powerOn(options as FleetOptions));
  Deno.exit();
}
