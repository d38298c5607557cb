// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes a machine wait for the hooks between its budget slot and its cordon.
 *
 * The machine stores a request, and goes on when each hook's run lists that request. A request is
 * never used again, so a run that is about to end cannot clear a later disruption.
 *
 * A machine whose hook fails returns its budget slot.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { partitioned } from "../../../lib/cosi/inputs.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { HookRun_Phase as Phase } from "../../../proto/gen/batuta/hook_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterHookStatus } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { findStoppingHold } from "./held_operation.ts";
import { isHookWait } from "../../safety/guards/operation_ids.ts";
import {
  CALL_RETRY_MS,
  type Changes,
  enter,
  findBudgetWait,
  type Move,
  type Situation,
} from "./procedure_facts.ts";
import { describeJob, findClusterWait } from "./hook_plan.ts";
import { readHooks } from "../../safety/guards/hook_syntax.ts";

const { HookFailed, WaitingForDisruptionBudget, WaitingForHook } = DisruptionReason;

/** A run wakes only its own machines. The others poll while they wait. */
export const HOOK_STATUS = partitioned(ClusterHookStatus, LABEL_CLUSTER, (spec) => ({
  own: (spec?.runs ?? []).flatMap(({ machines, phase, failure }) =>
    machines.map(({ id, request }) => [id, { request, phase, failure }] as const)
  ),
}));

/** Requests the hooks for a machine that has its slots, and makes the move once they have run. */
export function beginAfterHooks(situation: Situation, begin: Move): Move {
  const { record, nowMs } = situation;
  const waiting = findHookWait(situation);
  const isRequestDue = lacksRequest(situation) && waiting?.code !== HookFailed.code;
  const request = isRequestDue && { hookRequest: `${record.id}/${nowMs}` };
  return waiting === undefined
    ? { ...begin, changes: { ...begin.changes, ...request } }
    : { changes: { ...blockerOf(waiting), ...request }, waiting, retryAfterMs: CALL_RETRY_MS };
}

/** Updates the request and the blocker of a machine that waits for the budget or a hold. */
export function whileQueued(situation: Situation, move: Move): Move {
  const { record } = situation;
  const mayLast = findStoppingHold(situation) !== undefined || findBudgetWait(situation)?.mayLast;
  const keepsRequest = record.cordoned || !mayLast;
  const changes: Changes = {
    ...move.changes,
    ...isHookWait(record.blockerCode) && blockerOf(findHookWait(situation)),
    ...!keepsRequest && withoutHookRequest(record),
  };
  return { ...move, changes };
}

/** A machine that is drained again has not passed the hooks that were set since. It keeps its slot. */
export function requeueForHooks(situation: Situation): Move | undefined {
  const { nowMs } = situation;
  if (!lacksRequest(situation)) return undefined;
  return {
    changes: enter(Step.QUEUED, nowMs),
    waiting: WaitingForDisruptionBudget(),
    retryAfterMs: 0,
  };
}

/** Ends the request of a record, if it has one. */
export function withoutHookRequest({ hookRequest }: Situation["record"]): Changes {
  return hookRequest === undefined ? {} : { hookRequest: undefined };
}

function lacksRequest({ record, settings, hasNode }: Situation): boolean {
  return settings.hooks !== undefined && hasNode && record.hookRequest === undefined;
}

function blockerOf(wait: Reason | undefined): Changes {
  return { blocker: wait?.message ?? "", blockerCode: wait?.code ?? "" };
}

function findHookWait(
  { id, record, settings, hasNode, hookStatus }: Situation,
): Reason | undefined {
  const isRepair = record.isBroken || record.purpose === Purpose.REPAIR;
  if (isRepair || record.hasStarted || !hasNode) return undefined;
  const hooks = readHooks(settings.hooks);
  if (typeof hooks === "string") return HookFailed(`the cluster setting "hooks" ${hooks}`);
  const [runs, skipped] = [hookStatus?.runs ?? [], settings.skippedHooks];
  const passed = runs.filter(({ phase, machines }) =>
    phase === Phase.ACTIVE &&
    machines.some((each) => each.id === id && each.request === record.hookRequest)
  ).map(({ hook }) => hook);
  const pending = hooks.find(({ name }) => !skipped.includes(name) && !passed.includes(name));
  return findClusterWait(runs, { hooks, skipped }) ??
    (pending && WaitingForHook(describeJob({ hook: pending.name, phase: Phase.BEFORE, node: "" })));
}
