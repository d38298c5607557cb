// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows one step of a Kubernetes upgrade. Its machines get their versions as a configuration
 * change, so the rollout slots pace them, and the health gate judges them.
 *
 * @module
 */

import { countedMs, type Moment } from "../../../lib/base/listening.ts";
import { type Reason, subjectsOf } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type {
  KubernetesRolloutSpec as Rollout,
  KubernetesRolloutSpec_Step as Step,
} from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { componentsOfStep, machinesOfStep } from "../../../resources/kubernetes/upgrade.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { describeFindings } from "../../safety/evidence/checks.ts";
import type { Member } from "./members.ts";
import { minorOf, type OrderFacts } from "./order.ts";

/** The inputs of a step's progress. */
export interface StepFacts extends OrderFacts, Moment {
  /** Why the Kubernetes API cannot be read. */
  readonly apiError: string | undefined;
}

/** The status texts of the upgrade. */
export type Progress = Partial<Pick<Rollout, "activity" | "reason" | "error">> & {
  readonly needsChecks?: true;
  /** The hold that `reason` reports. */
  readonly hold?: Reason;
  /** The machines that `reason` or `error` is about. */
  readonly awaited?: readonly string[];
};

/** Why one machine has not completed its step. */
interface MachineWait {
  readonly member: Member;
  readonly kind: "failed" | "blocked" | "progress";
  readonly text: string;
  /** The machines that keep it waiting, if it is not at fault itself. */
  readonly others?: readonly string[];
}

/**
 * A Kubernetes upgrade fails if a component is unready for this long. It keeps waiting for the
 * component.
 *
 * @limit Rollouts
 */
const STEP_MS = 5 * 60_000;
/** The status names the last machines of a step. */
const NAMED_MACHINES = 3;
/** Until then it counts in steps of this percentage, because each new text rewrites the rollout. */
const PERCENT_STEP = 5;

/** The status of a machine that has its new versions, and waits for nothing else. */
export const APPLYING = "applying the machine configuration";

/** Names a step by its components, its machines and its version. */
export function describeStep(step: Step, first: Member): string {
  const { length } = machinesOfStep(step);
  const machines = length === 1 ? first.name : `${length} workers`;
  return `${componentsOfStep(step).join(", ")} on ${machines} to ${step.to}`;
}

/** The machines that a step waits for. An absent worker catches up later, if the skew allows it. */
export function listAwaited(step: Step, members: readonly Member[]): Member[] {
  const own = new Set(machinesOfStep(step));
  const mayBeAhead = minorOf(step.from) > minorOf(step.to);
  return members.filter(({ id }) => own.has(id))
    .filter(({ absence, isControlPlane }) => absence === undefined || isControlPlane || mayBeAhead);
}

/** Updates the step, and returns what it still waits for; `undefined` when it is complete. */
export function followStep(rollout: Rollout, step: Step, facts: StepFacts): Progress | undefined {
  const awaited = listAwaited(step, facts.members);
  const queued = awaited.filter(({ hasConfig }) => !hasConfig);
  if (queued.length < awaited.length) step.appliedMs ||= facts.nowMs;
  const hold = findStepHold(rollout, step, queued, facts);
  step.hold = hold?.message ?? "";
  step.holdCode = hold?.code ?? "";

  const waits = awaited.flatMap((member) =>
    (member.hasConfig ? followApplied : followQueued)(member, rollout, step, facts) ?? []
  );
  const worst = waits.find(({ kind }) => kind === "failed") ??
    waits.find(({ kind }) => kind === "blocked") ?? waits[0];
  if (worst === undefined) return undefined;
  const activity = describeStep(step, worst.member);
  const blamed = worst.others?.length ? worst.others : [worst.member.id];
  if (worst.kind === "failed") return { activity, error: worst.text, awaited: blamed };
  if (hold !== undefined) return { activity, reason: hold.message, hold };
  const isSummed = worst.kind === "progress" && isParallel(step);
  return {
    activity,
    reason: isSummed ? summarize(waits, awaited.length) : worst.text,
    awaited: isSummed ? [] : blamed,
  };
}

function isParallel({ furtherMachines }: Step): boolean {
  return furtherMachines.length > 0;
}

/** A step of many workers can take hours. The causes that keep a step from starting interrupt it. */
function findStepHold(
  { isReverting }: Rollout,
  step: Step,
  queued: readonly Member[],
  { holdOf, apiError }: StepFacts,
): Reason | undefined {
  const [first] = queued;
  if (first === undefined || step.isUndo || !isParallel(step)) return undefined;
  if (queued.every(({ id }) => holdOf(id) !== undefined)) return holdOf(first.id);
  const isUnobserved = apiError !== undefined && !isReverting;
  return isUnobserved ? ClusterReason.KubernetesAPINotReady(apiError) : undefined;
}

function summarize(waits: readonly MachineWait[], total: number): string {
  if (waits.length <= NAMED_MACHINES) {
    return `waiting for ${listedNames(waits.map(({ member }) => member.name), NAMED_MACHINES)}`;
  }
  const percent = 100 * (total - waits.length) / total;
  return `${Math.floor(percent / PERCENT_STEP) * PERCENT_STEP}% are done`;
}

function followQueued(
  member: Member,
  rollout: Rollout,
  step: Step,
  { holdOf }: StepFacts,
): MachineWait {
  const { id, name, configError, queueReason } = member;
  if (configError !== "") {
    return {
      member,
      kind: "failed",
      text: `${name} cannot take its configuration: ${configError}`,
    };
  }
  const blocker = describeUnavailable(member) ?? holdOf(id)?.message;
  if (blocker !== undefined) return { member, kind: "blocked", text: blocker };
  if (queueReason === undefined) return { member, kind: "progress", text: APPLYING };
  const { severity, message } = queueReason;
  const others = subjectsOf(queueReason, "machine");
  // A set reports its stop until the rollback has reached the failed machine.
  const isRollback = rollout.isReverting || step.isUndo;
  if (member.isSetStopped && !isRollback) {
    return { member, kind: "failed", text: `${message}; ${adviseFix(rollout)}`, others };
  }
  return { member, kind: severity === "progress" ? "progress" : "blocked", text: message, others };
}

function followApplied(
  member: Member,
  rollout: Rollout,
  step: Step,
  { apiError, nowMs, listening }: StepFacts,
): MachineWait | undefined {
  const lack = apiError ?? whyIncomplete(step, member, rollout.isReverting);
  if (lack === undefined) return undefined;
  if (isParallel(step) && apiError !== undefined) {
    return { member, kind: "blocked", text: apiError };
  }
  // A patch may follow the step on its machine, and then begins another health gate.
  const isOwnTime = isParallel(step) || member.isSettling;
  const appliedMs = Math.max(step.appliedMs, isOwnTime ? member.changedMs : 0);
  const waitedMs = countedMs({ nowMs, listening }, appliedMs, rollout.error !== "");
  if (waitedMs < STEP_MS) return { member, kind: "progress", text: lack };
  const components = componentsOfStep(step);
  const failing =
    components.find((each) =>
      whyNotRunning(each, step.to, member) ?? whyUnhealthy(member, [each])
    ) ?? components.join(", ");
  const failure = `${failing} on ${member.name} is not healthy after 5 minutes: ${lack}`;
  return { member, kind: "failed", text: `${failure}; ${adviseFix(rollout)}` };
}

function adviseFix({ version, target }: Rollout): string {
  return version === target ? "fix it" : `fix it, or set the version back to ${version}`;
}

function whyIncomplete(step: Step, member: Member, isReverting: boolean): string | undefined {
  const components = componentsOfStep(step);
  for (const component of components) {
    const lack = whyNotRunning(component, step.to, member, components.length > 1);
    if (lack !== undefined) return lack;
  }
  // A worker that is unhealthy for another reason must not block a rollback.
  if (isReverting && !member.isControlPlane) return undefined;
  if (!member.isSettling) {
    return member.isControlPlane ? whyUnhealthy(member, components) : undefined;
  }
  return describeFindings(member.findings) ||
    "the machine has not passed the health gate yet";
}

function whyNotRunning(
  component: string,
  version: string,
  { disabled, running }: Member,
  isNamed = false,
): string | undefined {
  // The kube-proxy DaemonSet changes only when the user syncs the bootstrap manifests.
  if (component === "kube-proxy" || disabled.includes(component)) return undefined;
  const found = running[component]?.version;
  if (found === undefined) {
    return `the Kubernetes API does not list ${isNamed ? component : "the component"} yet`;
  }
  return found === version ? undefined : `${isNamed ? component : "it"} still runs ${found}`;
}

/** What the health gate finds wrong with these components of a machine. */
export function whyUnhealthy(
  { findings }: Member,
  components: readonly string[],
): string | undefined {
  return describeFindings(
    findings.filter(({ check }) => check === "talos-api" || components.includes(check)),
  ) || undefined;
}

/** Why the upgrade waits for an absent machine; `undefined` if the machine is present. */
export function describeUnavailable({ id, absence, isControlPlane }: Member): string | undefined {
  if (absence === undefined) return undefined;
  const rule = isControlPlane
    ? "an upgrade cannot skip a control plane"
    : "its kubelet must not be newer than the API servers";
  const advice = {
    leaving: "",
    locked: ": unlock it",
    offline: ": bring it back or remove it from the cluster",
  };
  return `${id} is ${absence}, and ${rule}${advice[absence]}`;
}
