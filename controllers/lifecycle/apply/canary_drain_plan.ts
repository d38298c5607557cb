// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Asks for the drain of a canary before a change that needs no reboot, and withdraws the request.
 * The baselines precede it, and the node stays cordoned until the change or its correction has
 * passed the health gate.
 *
 * @module
 */

import { derived, every, first, one, parent, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { drainsCanary } from "../../../resources/cluster/disruption_budget.ts";
import { ConfigRollback, pinsAllPatches } from "../../../resources/config/config_rollback.ts";
import { ClusterCanaries } from "../../../resources/config/config_verification.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { canaryIdOf, isCanaryDrain } from "../../safety/guards/operation_ids.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import type { ApplyFacts, PendingApply } from "./apply_steps.ts";

type Member = Resource<typeof ClusterMachine>;
type StatusPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/**
 * Whether a machine is a canary that its cluster wants drained. A rollback must not wait, and
 * during a CA rotation a new pod may not be able to start.
 */
export const DRAINS_CANARY = quiet(derived(
  {
    canaries: parent(ClusterCanaries, LABEL_CLUSTER),
    settings: MACHINE_SETTINGS,
    policy: first(every(RiskPolicy)),
    secret: parent(ClusterSecret, LABEL_CLUSTER),
    rollback: one(ConfigRollback),
  },
  ({ canaries, settings, policy, secret, rollback }, { metadata: { id } }) =>
    drainsCanary(settings, policy) && !pinsAllPatches(rollback?.spec) &&
    (secret?.spec.rotationStep ?? RotationStep.NONE) === RotationStep.NONE &&
    canaries?.spec.canaries.some(({ machine }) => machine === id) === true,
));

/** The steps before the call that changes a canary; absent once it may be made. */
export function prepareCanary(
  machine: Member,
  current: Resource<typeof ClusterMachineConfigStatus>,
  { config }: PendingApply,
  facts: ApplyFacts,
): Write<typeof ClusterMachineConfigStatus, ConfigAction> | undefined {
  const { disruptionTicket: ticket, undrainedReason } = current.spec;
  const { disruption, failure, isBroken } = facts;
  if (!isCanaryDrain(ticket)) {
    const isDue = facts.drainsCanary && ticket === "" && undrainedReason === "" &&
      failure === undefined && !isBroken &&
      findChanges(config.spec.data, current).some(({ effect }) => !effect.isInert);
    const disruptionTicket = canaryIdOf(current.metadata.version);
    return isDue ? { ...kept(machine, current, { disruptionTicket }), ...draining() } : undefined;
  }
  if (!disruption?.tickets.includes(ticket)) return { ...kept(machine, current), ...draining() };
  if (disruption.step === Step.READY) return undefined;
  return disruption.purpose === Purpose.CANARY
    ? { ...kept(machine, current), ...draining(disruption.reason) }
    : withdraw(machine, current, "another operation waits to take the machine down");
}

function draining(detail = "") {
  return { waiting: DisruptionReason.DrainingCanary(detail), retryAfterMs: 1_000 };
}

function withdraw(
  machine: Member,
  current: Resource<typeof ClusterMachineConfigStatus>,
  undrainedReason: string,
): Write<typeof ClusterMachineConfigStatus, ConfigAction> {
  return { ...kept(machine, current, { disruptionTicket: "", undrainedReason }), retryAfterMs: 0 };
}

/**
 * Withdraws a drain that was skipped, or whose change is refused or must wait for something else,
 * such as a pause. A canary that has failed stays drained while its correction waits.
 */
export function withdrawCanaryDrain(
  machine: Member,
  { current, disruption, failure }: ApplyFacts,
  plan: StatusPlan,
): StatusPlan | undefined {
  if (current === undefined || !isCanaryDrain(current.spec.disruptionTicket)) return undefined;
  const { disruptionTicket, applyingSha256, lastConfigError, trial } = current.spec;
  if (disruption?.tickets.includes(disruptionTicket) && disruption.skipReason !== "") {
    return withdraw(machine, current, disruption.skipReason);
  }
  const isWaiting = plan.kind === "wait" ||
    plan.kind === "write" && plan.waiting !== undefined &&
      plan.waiting.code !== DisruptionReason.DrainingCanary.code &&
      plan.spec.disruptionTicket === disruptionTicket;
  const isUnsent = lastConfigError !== "" || applyingSha256 !== "" && trial === undefined;
  return isUnsent && isWaiting && failure === undefined
    ? withdraw(machine, current, "")
    : undefined;
}
