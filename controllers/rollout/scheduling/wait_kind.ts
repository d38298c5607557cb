// SPDX-License-Identifier: AGPL-3.0-or-later

/** Classifies the refusals of the disruption budget for the controllers that decide by them. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { WaitKind } from "../../../proto/gen/batuta/rollout_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";

const KINDS: ReadonlyMap<string, WaitKind> = new Map([
  [DisruptionReason.HealthCheckFailed.code, WaitKind.CHECK_FAILED],
  [UpgradeReason.UpgradeCheckFailed.code, WaitKind.CHECK_FAILED],
  [DisruptionReason.ChangeBreaksWorkload.code, WaitKind.FAILED],
  [RemovalReason.DrainTimedOut.code, WaitKind.FAILED],
]);

/** A failed hook and a stopped drain only block: they call for a person, and then continue. */
export function kindOf({ code, severity }: Reason): WaitKind {
  return KINDS.get(code) ?? (severity === "progress" ? WaitKind.NONE : WaitKind.BLOCKED);
}
