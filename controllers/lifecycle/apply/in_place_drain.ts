// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes a change that needs no reboot wait for the drain rule. The request lasts until the change has
 * passed the health gate, so that no other node relies on this one's replicas meanwhile.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { derived, every, first, one, parent, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { drainsCanary } from "../../../resources/cluster/disruption_budget.ts";
import { ConfigRollback, pinsAllPatches } from "../../../resources/config/config_rollback.ts";
import { ClusterCanaries } from "../../../resources/config/config_verification.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { findReplicaWait } from "../../rollout/drain/decision.ts";
import { IS_ROTATING, isDraining, WAITS_FOR_REPLICAS } from "../../rollout/drain/requests.ts";
import { inPlaceIdOf, isCanaryDrain, isInPlaceChange } from "../../safety/guards/operation_ids.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import type { ApplyFacts, PendingApply } from "./apply_steps.ts";

type Member = Resource<typeof ClusterMachine>;
type Status = Resource<typeof ClusterMachineConfigStatus>;
type StatusPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;
type StatusWrite = Write<typeof ClusterMachineConfigStatus, ConfigAction>;

/** The decision wakes the machine, but a changed setting does not, in ms. */
const POLL_MS = 5_000;

/** The kind of drain that a machine gets before such a change. A rollback must not wait. */
export const IN_PLACE_DRAIN = quiet(derived(
  {
    canaries: parent(ClusterCanaries, LABEL_CLUSTER),
    settings: MACHINE_SETTINGS,
    policy: first(every(RiskPolicy)),
    isRotating: IS_ROTATING,
    waits: WAITS_FOR_REPLICAS,
    rollback: one(ConfigRollback),
  },
  (
    { canaries, settings, policy, isRotating, waits, rollback },
    { metadata: { id } },
  ): ApplyFacts["inPlaceDrain"] => {
    if (isRotating || pinsAllPatches(rollback?.spec)) return undefined;
    const isCanary = canaries?.spec.canaries.some(({ machine }) => machine === id);
    if (isCanary && drainsCanary(settings, policy)) return "canary";
    return waits ? "inPlace" : undefined;
  },
));

/** The steps before the call; absent once it may be made. */
export function prepareInPlace(
  machine: Member,
  current: Status,
  { config }: PendingApply,
  facts: ApplyFacts,
): StatusWrite | undefined {
  const { disruptionTicket: ticket, undrainedReason } = current.spec;
  const { inPlaceDrain, disruption, failure, isBroken, replicas } = facts;
  const mayBeFix = failure !== undefined || isBroken;
  const hasOtherDrain = disruption !== undefined && isDraining(disruption);
  if (inPlaceDrain === undefined || mayBeFix || hasOtherDrain) return undefined;
  if (!isInPlaceChange(ticket)) {
    const changes = ticket === "" && undrainedReason === ""
      ? findChanges(config.spec.data, current)
      : [];
    const isDue = changes.some(({ effect }) => !effect.isInert);
    const disruptionTicket = inPlaceIdOf(
      current.metadata.version,
      inPlaceDrain === "canary",
      changes.some(({ effect }) => effect.isTried),
    );
    return isDue ? { ...kept(machine, current, { disruptionTicket }), retryAfterMs: 0 } : undefined;
  }
  const waiting = findWait(ticket, facts);
  if (waiting !== undefined) return { ...kept(machine, current), waiting, retryAfterMs: POLL_MS };
  return replicas?.reason ? withdraw(machine, current, replicas.reason) : undefined;
}

/** Why a machine whose drain is blocked must return its rollout slot. */
export function findInPlaceYield(
  ticket: string,
  facts: Pick<ApplyFacts, "replicas">,
): Reason | undefined {
  return facts.replicas?.request === ticket && facts.replicas.mustYield
    ? findWait(ticket, facts)
    : undefined;
}

/** Withdraws the request of a change that is refused, or must wait for something else, such as a pause. */
export function withdrawInPlaceDrain(
  machine: Member,
  facts: ApplyFacts,
  plan: StatusPlan,
): StatusPlan | undefined {
  const { current } = facts;
  if (current === undefined || !isInPlaceChange(current.spec.disruptionTicket)) return undefined;
  const { disruptionTicket, applyingSha256, lastConfigError, trial } = current.spec;
  const keepsRequest = plan.kind === "write" && plan.spec.disruptionTicket === disruptionTicket;
  const hasOtherWait = keepsRequest && plan.waiting !== undefined &&
    plan.waiting.code !== findWait(disruptionTicket, facts)?.code;
  const isUnsent = lastConfigError !== "" || applyingSha256 !== "" && trial === undefined;
  return isUnsent && (plan.kind === "wait" || hasOtherWait)
    ? withdraw(machine, current, "")
    : undefined;
}

function findWait(ticket: string, { replicas }: Pick<ApplyFacts, "replicas">): Reason | undefined {
  const wait = findReplicaWait(replicas, ticket);
  return wait?.severity === "progress" && isCanaryDrain(ticket)
    ? DisruptionReason.DrainingCanary(wait.message)
    : wait;
}

function withdraw(machine: Member, current: Status, undrainedReason: string): StatusWrite {
  return { ...kept(machine, current, { disruptionTicket: "", undrainedReason }), retryAfterMs: 0 };
}
