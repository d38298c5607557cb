// SPDX-License-Identifier: AGPL-3.0-or-later

/** The observer, for tests of the operations that wait for it. @module */

import { machineObservationController } from "./machine_observation.ts";
import { type HealthPorts } from "../gate/gate.ts";
import { type Controller } from "../../../lib/cosi/controller.ts";

/** The observer of machines whose services never exit, unless the ports say so. */
export function observerController(ports: HealthPorts): Controller {
  const readServiceExits = () => Promise.resolve(new Map<string, number[]>());
  return machineObservationController({
    kubernetes: ports.kubernetes,
    // A test may replace a call later.
    get talos() {
      return { readServiceExits, ...ports.talos };
    },
    clock: { nowMs: () => ports.clock.nowMs(), sleep: () => Promise.resolve() },
  });
}
