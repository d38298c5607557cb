// SPDX-License-Identifier: AGPL-3.0-or-later

/** Protects the correction that a restore check writes to a machine's configuration status. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isIdle } from "./address_update.ts";
import type { ConfigAction } from "../config_facts.ts";

type ConfigPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/** Writing back the status would undo a correction that was stored after it was read. */
export function withRestoreWait(
  plan: ConfigPlan,
  current: Found<typeof ClusterMachineConfigStatus>,
  restoreHold: Reason | undefined,
): ConfigPlan {
  if (restoreHold?.code !== RolloutReason.WaitingForRestoreCheck.code) return plan;
  if (plan.kind !== "write" || current === undefined) return plan;
  if (!isIdle(plan, current.spec)) return { ...plan, expectedVersion: current.metadata.version };
  const { waiting: reason = restoreHold, retryAfterMs } = plan;
  return { kind: "wait", reason, ...retryAfterMs !== undefined && { retryAfterMs } };
}
