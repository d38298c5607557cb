// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the background maintenance of accounts. @module */

import { pruneAccounts, recordUse } from "../../access/accounts/maintenance.ts";
import { earliestMs } from "../../lib/base/clock.ts";
import { periodic } from "../../lib/cosi/engine/reconciler.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { type Context, startReconcilers } from "./context.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";
import { cleanUpOrphans } from "../orphans/cleanup.ts";

const RECORD_EVERY_MS = 1_000;
const CLEAN_UP_EVERY_MS = 5_000;
const PRUNE_EVERY_MS = 600_000;

/** Starts account maintenance. */
export function startAccess(context: Context, authorizer: Authorizer, state: StateCore): void {
  const { clock } = context;
  const uses = deferring(state);
  const recordEveryMs = authorizer.mode === "accounts" ? RECORD_EVERY_MS : PRUNE_EVERY_MS;
  startReconcilers(
    context,
    state,
    periodic(
      "access.AccountPruning",
      PRUNE_EVERY_MS,
      () => pruneAccounts(state, earliestMs(clock)),
    ),
    periodic("access.Orphans", CLEAN_UP_EVERY_MS, () => cleanUpOrphans(state, clock.nowMs())),
    periodic("access.LastUse", recordEveryMs, async () => {
      for (const principal of authorizer.takeSeen()) {
        await recordUse(uses, principal, clock.nowMs());
      }
    }),
  );
  if (authorizer.mode === "accounts") return;
  context.log.warn("authentication is off", {
    reason:
      "anyone who can reach the API can change and remove every cluster; set auth.enabled: true",
  });
}
