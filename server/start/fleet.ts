// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shares one machine table between the web interface, metrics and notifications. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type Fleet, shareFleet } from "../view/fleet/table.ts";
import type { Context } from "./context.ts";

const FLEETS = new WeakMap<StateCore, Fleet>();

/** The machine table of a server. It is built when its first user takes a lease. */
export function sharedFleet({ signal }: Pick<Context, "signal">, state: StateCore): Fleet {
  const fleet = FLEETS.get(state) ?? shareFleet({ state, clock: systemClock, signal });
  FLEETS.set(state, fleet);
  return fleet;
}
