// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when a rollback has shown that a failing application is not the machine's fault. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import type {
  AppliedPatchesSpec,
  HealthGateFailureSpec,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { changedPatches } from "../../../resources/config/config_rollback.ts";

/** After a rollback or a revert, an application has this long to recover. @limit Rollouts */
const APPLICATION_RECOVERY_MS = 180_000;

/** A machine in the health gate. */
export interface RestoredFacts {
  readonly failure: HealthGateFailureSpec | undefined;
  readonly patches: AppliedPatchesSpec | undefined;
  /** When the machine got its last configuration. */
  readonly changedMs: number;
  readonly nowMs: number;
}

/** Whether patches have failed, and the machine has had its last good ones back for a while. */
export function hasHadGoodPatches({ failure, patches, changedMs, nowMs }: RestoredFacts): boolean {
  const { pending, passed } = patches ?? {};
  if (!failure?.patches.length || pending === undefined || passed === undefined) return false;
  return instantMs(failure.since) < changedMs && nowMs - changedMs >= APPLICATION_RECOVERY_MS &&
    changedPatches(passed, pending).length === 0;
}
