// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells a fault from the short waits of normal progress. @module */

import { SHOW_WAIT_AFTER_MS } from "../../../base/reason.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

/** These blockers do not end by themselves within a minute. */
const LASTING: ReadonlySet<string> = new Set([
  RolloutReason.ClusterPaused,
  RolloutReason.ClusterLocked,
  RolloutReason.MachineLocked,
  RolloutReason.OutsideMaintenanceWindow,
  MachineReason.MachineDisconnected,
  MachineReason.MachinePoweredOff,
].map(({ code }) => code));

/** Whether a wait needs a person, or has blocked progress for more than a moment. */
export function isFault({ severity, code, since }: Obstacle, nowMs: number): boolean {
  if (severity !== "blocked") return severity === "actionRequired";
  return LASTING.has(code) || nowMs - since * 1000 >= SHOW_WAIT_AFTER_MS;
}
