// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the gate its state. @module */

import type { StateCore } from "../../cosi/state/core.ts";
import type { Gate } from "../api/gate.ts";
import { type Context, inBackground } from "./context.ts";

/** Starts what decides on callers. */
export function startAccess(context: Context, gate: Gate, state: StateCore): void {
  inBackground(context, gate.run(state, context.signal));
  if (gate.mode === "accounts") return;
  context.log.warn("authentication is off", {
    reason: "whoever reaches the API may change and remove every cluster; set auth.enabled: true",
  });
}
