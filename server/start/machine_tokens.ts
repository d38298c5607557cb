// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the background tasks that update join token statuses and disconnect revoked machines.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { Secret } from "../../lib/base/redact.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { revocationReconciler } from "../join/revocations.ts";
import { tokenStatusReconciler } from "../join/token_statuses.ts";
import { adoptMachines } from "../join/token_uses.ts";
import { seedConnection } from "../seed/seed.ts";
import { type Context, startReconcilers } from "./context.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";

/**
 * Starts the tasks. Call it before the controllers start, because they configure each machine with
 * its own token.
 */
export async function startMachineTokens(context: Context, state: StateCore): Promise<void> {
  const { config, log } = context;
  await adoptMachines(deferring(state));
  const onDefault = (token: string) => seedConnection(state, config, new Secret(token));
  const statuses = tokenStatusReconciler({ state, clock: systemClock, onDefault });
  startReconcilers(context, state, statuses, revocationReconciler(deferring(state), log));
}
