// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells the observer whether a call that was announced has to wait. The machine may have received it
 * already, so it returns its slot only through the health gate, on evidence from after the last attempt.
 *
 * @module
 */

import type { ApplyFacts } from "./apply_steps.ts";
import type { DriftFacts } from "./drift_plan.ts";
import { appliedTextSha256 } from "../../config/config_hash.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import { type Plan } from "../../../lib/cosi/plan.ts";
import { type Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

type StatusPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/** Stores the deferral, and its end before the next attempt. Either write voids earlier verdicts. */
export function withDeferral(
  machine: Resource<typeof ClusterMachine>,
  { current, verdict, live }: ApplyFacts,
  plan: StatusPlan,
): StatusPlan {
  if (plan.kind !== "write" || current === undefined) return plan;
  const { action, spec } = plan;
  if (current.spec.isApplyDeferred && action?.kind === "apply") {
    return { ...kept(machine, current, { isApplyDeferred: false }), retryAfterMs: 0 };
  }
  const isAnnounced = Boolean(spec.applyingSha256 && spec.gate) && spec.trial === undefined;
  const mayReturnSlot = verdict !== undefined || live === undefined;
  const isApplyDeferred = isAnnounced && mayReturnSlot && action === undefined;
  if (isApplyDeferred === Boolean(spec.isApplyDeferred)) return plan;
  return { ...plan, spec: { ...spec, isApplyDeferred } };
}

/**
 * Whether a machine reports that it has not received the announced configuration, and has no earlier
 * change to verify. Its probes run only after the call, so they must not keep its slot: the rollback
 * or the undo of another machine may need that slot.
 *
 * @param mustYield The call has to wait. An earlier change is then left to the probes that follow it.
 */
export function isStillUnchanged(
  { current, activeSha256 }: Pick<ApplyFacts, "current"> & Pick<DriftFacts, "activeSha256">,
  mustYield = false,
): boolean {
  if (current === undefined || !activeSha256) return false;
  const { applyingSha256, lastChange, isRebootUnsent, trial } = current.spec;
  const isOnlyAnnounced = applyingSha256 !== "" && isRebootUnsent && trial === undefined;
  return isOnlyAnnounced && (lastChange === undefined || mustYield) &&
    (activeSha256 !== applyingSha256 || activeSha256 === appliedTextSha256(current.spec));
}
