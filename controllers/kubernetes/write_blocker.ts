// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Blocks writes to a cluster's Kubernetes API while the cluster is locked or paused. Maintenance
 * windows do not apply, because these writes disrupt no machine.
 *
 * @module
 */

import { type Wait, wait } from "../../lib/cosi/plan.ts";
import { findHold, type HoldState } from "../../resources/maintenance/hold.ts";

/** The wait for a lock or a pause; `undefined` without either. */
export function findWriteBlocker(
  { holds, nowMs }: { readonly holds: HoldState; readonly nowMs: number },
): Wait | undefined {
  const hold = findHold(holds, "writeKubernetes", { nowMs });
  return hold && wait(hold.blocker, { retryAfterMs: hold.retryAfterMs });
}
