// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans a Kubernetes upgrade, one machine at a time. An API server has a step of its own, and the
 * other components of a machine share one.
 *
 * The plan only sets desired versions. Machines get them through the normal configuration rollout.
 * The next step is stored only after the cluster reports the previous one, so the server can
 * restart at any time. Machines take their versions from the rollout, never from the Cluster, which
 * keeps the allowed version skew, also during a rollback.
 *
 * @module
 */

import { clone, create } from "@bufbuild/protobuf";
import { listedNames } from "../../../lib/base/words.ts";
import {
  type KubernetesRolloutSpec as Rollout,
  KubernetesRolloutSpec_ComponentSchema as ComponentSchema,
  type KubernetesRolloutSpec_Step as Step,
  KubernetesRolloutSpec_StepSchema as StepSchema,
  KubernetesRolloutSpecSchema as RolloutSchema,
} from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import type { ImagePullStatusSpec } from "../../../proto/gen/omni/specs_pb.ts";
import {
  componentsOfStep,
  desiredVersion,
  hasBegun,
} from "../../../resources/kubernetes/upgrade.ts";
import { whyNoKubernetesStep } from "../../../resources/talos/compatibility.ts";
import { COMPONENTS } from "../../../talos/config/kubernetes_components.ts";
import { describeFindings } from "../../safety/evidence/checks.ts";
import type { ClusterRegression } from "../../rollout/scheduling/cluster_recheck.ts";
import type { Member } from "./members.ts";
import { listCompanions, listMoves, minorOf, type Move, whyLeftOut } from "./order.ts";
import { componentsOf } from "./desired_versions.ts";

/** The inputs of the next step, besides the stored rollout. */
export interface RolloutFacts {
  readonly wanted: string;
  readonly members: readonly Member[];
  /** Why the Kubernetes API cannot be read. */
  readonly apiError: string | undefined;
  /** Why no step may start: a lock, a restore, a pause or a closed maintenance window. */
  readonly hold: string | undefined;
  /** Another operation that must finish before the upgrade starts. */
  readonly blockingOperation: string | undefined;
  /** The progress of pre-pulling images. */
  readonly pulled: ImagePullStatusSpec | undefined;
  /** Set if a worker is next, and an upgraded machine of another set has become unhealthy. */
  readonly regression?: ClusterRegression | undefined;
  readonly nowMs: number;
}

/** The status texts of the upgrade. */
type Progress = Partial<Pick<Rollout, "activity" | "reason" | "error">> & {
  readonly needsChecks?: true;
};

/**
 * A Kubernetes upgrade fails if a component is unready for this long. It keeps waiting for the
 * component.
 *
 * @limit Rollouts
 */
const STEP_MS = 5 * 60_000;
const CHECK_AGAIN_MS = 30_000;

/** Advances the rollout by one reconciliation, and says whether the pre-flight checks must run. */
export function advanceRollout(
  before: Rollout,
  facts: RolloutFacts,
): { readonly rollout: Rollout; readonly needsChecks: boolean } {
  const rollout = clone(RolloutSchema, before);
  const { needsChecks = false, ...progress } = advance(rollout, facts);
  return { rollout: { ...rollout, activity: "", reason: "", error: "", ...progress }, needsChecks };
}

function advance(rollout: Rollout, facts: RolloutFacts): Progress {
  const { wanted, members, apiError, hold } = facts;
  const error = whyNoKubernetesStep(rollout.version, wanted);
  if (error !== undefined) {
    rollout.target = wanted;
    return { activity: "pre-checks", error };
  }
  if (rollout.target !== wanted) return changeTarget(rollout, wanted);
  const going = rollout.step && followStep(rollout, rollout.step, facts);
  if (going !== undefined) return going;
  delete rollout.step;
  const moves = listMoves(rollout, members);
  const [move] = moves;
  const isUnderWay = rollout.version !== wanted || rollout.isReverting;
  // Without the Kubernetes API, every worker would look unready and be skipped.
  if (apiError !== undefined && isUnderWay && (!rollout.isReverting || move !== undefined)) {
    return { activity: "waiting", reason: apiError };
  }
  if (move === undefined) return finish(rollout, members);
  // A skipped machine that waits to catch up must not block other operations.
  if (hold !== undefined && !isUnderWay) {
    return { reason: `${move.member.name} is behind: ${hold}` };
  }
  const preparing = rollout.isReverting ? undefined : prepare(rollout, moves, facts);
  if (preparing !== undefined) return preparing;
  const { member, component, from } = move;
  const furtherComponents = listCompanions(move, moves);
  const step = create(StepSchema, {
    machine: member.id,
    component,
    furtherComponents,
    from,
    to: wanted,
  });
  const activity = describe(step, member);
  const blocker = hold ?? whyNotNow(rollout, move, members);
  if (blocker !== undefined) return { activity, reason: blocker };
  const { regression } = facts;
  if (regression?.isSettled) {
    const advice = `fix it, or set the version back to ${rollout.version}`;
    return { activity, error: `${regression.message}; ${advice}` };
  }
  if (regression !== undefined) return { activity, reason: regression.message };
  moveDefaults(rollout, moves, members);
  startStep(rollout, step);
  return { activity, reason: "applying the machine configuration" };
}

function describe(step: Step, { name }: Member): string {
  return `${componentsOfStep(step).join(", ")} on ${name} to ${step.to}`;
}

/**
 * Changes the target version. The current step is rolled back at once, because it may have failed.
 */
function changeTarget(rollout: Rollout, wanted: string): Progress {
  const { step } = rollout;
  rollout.target = wanted;
  rollout.isReverting = wanted === rollout.version;
  delete rollout.preparation;
  if (step !== undefined && !step.isUndo && step.to !== rollout.version && step.to !== wanted) {
    startStep(rollout, { ...step, from: step.to, to: step.from, appliedMs: 0, isUndo: true });
  }
  return { activity: rollout.isReverting ? "reverting" : "pre-checks" };
}

function startStep(rollout: Rollout, step: Step): void {
  const { version } = rollout;
  for (const component of componentsOfStep(step)) {
    const told = rollout.components[component] ??= create(ComponentSchema, { version });
    told.machines[step.machine] = step.to;
  }
  rollout.knownVersions = [...new Set([...rollout.knownVersions, version, step.to])];
  rollout.step = step;
}

/** What the step still waits for; `undefined` when it is complete. */
function followStep(rollout: Rollout, step: Step, facts: RolloutFacts): Progress | undefined {
  const { members, apiError, hold, nowMs } = facts;
  const member = members.find(({ id }) => id === step.machine);
  if (member === undefined) return undefined;
  const { name, absence, isControlPlane, configError } = member;
  const mayBeAhead = minorOf(step.from) > minorOf(step.to);
  if (absence !== undefined && !isControlPlane && !mayBeAhead) return undefined;
  const activity = describe(step, member);
  if (configError !== "") {
    return { activity, error: `${name} cannot take its configuration: ${configError}` };
  }
  if (!member.hasConfig) {
    const reason = describeUnavailable(member) ?? hold ??
      (member.queueReason || "applying the machine configuration");
    return { activity, reason };
  }
  step.appliedMs ||= nowMs;
  const lack = apiError ?? whyStepIncomplete(step, member, rollout.isReverting);
  if (lack === undefined) return undefined;
  if (nowMs - step.appliedMs < STEP_MS) return { activity, reason: lack };
  const advice = rollout.version === rollout.target
    ? ""
    : `, or set the version back to ${rollout.version}`;
  const components = componentsOfStep(step);
  const failing = components.find((each) =>
    whyNotRunning(each, step.to, member) ?? whyUnhealthy(member, [each])
  );
  return {
    activity,
    error: `${
      failing ?? components.join(", ")
    } on ${name} is not healthy after 5 minutes: ${lack}; fix it${advice}`,
  };
}

function whyStepIncomplete(step: Step, member: Member, isReverting: boolean): string | undefined {
  const components = componentsOfStep(step);
  for (const component of components) {
    const lack = whyNotRunning(component, step.to, member, components.length > 1);
    if (lack !== undefined) return lack;
  }
  // A worker that is unhealthy for another reason must not block a rollback.
  if (isReverting && !member.isControlPlane) return undefined;
  if (!member.isSettling) return whyUnhealthy(member, components);
  return describeFindings(member.findings ?? []) ||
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
function whyUnhealthy({ findings }: Member, components: readonly string[]): string | undefined {
  if (findings === undefined) return "the machine has not been checked yet";
  return describeFindings(
    findings.filter(({ check }) => check === "talos-api" || components.includes(check)),
  ) || undefined;
}

function describeUnavailable({ name, absence, isControlPlane }: Member): string | undefined {
  if (absence === undefined) return undefined;
  const rule = isControlPlane
    ? "an upgrade cannot skip a control plane"
    : "its kubelet must not be newer than the API servers";
  const advice = {
    leaving: "",
    locked: ": unlock it",
    offline: ": bring it back or remove it from the cluster",
  };
  return `${name} is ${absence}, and ${rule}${advice[absence]}`;
}

function whyNotNow(rollout: Rollout, move: Move, members: readonly Member[]): string | undefined {
  if (!move.member.isControlPlane) return describeUnavailable(move.member);
  for (const member of members.filter(({ isControlPlane }) => isControlPlane)) {
    if (member.absence !== undefined) return describeUnavailable(member);
    if (!member.hasConfig) return `${member.name} must first apply another configuration change`;
    // A rollback must not wait for components that the new version broke.
    if (rollout.isReverting) continue;
    const others = COMPONENTS.filter((each) => member !== move.member || each !== move.component);
    const failure = whyUnhealthy(member, others);
    if (failure !== undefined) return `${member.name} is not healthy: ${failure}`;
  }
}

/** Pre-flight checks and image pulls come before the first step; `undefined` when both are done. */
function prepare(
  rollout: Rollout,
  moves: readonly Move[],
  { members, blockingOperation, pulled, nowMs }: RolloutFacts,
): Progress | undefined {
  const { preparation } = rollout;
  const present = new Set(members.flatMap((member) => member.absence ? [] : member.id));
  if (blockingOperation !== undefined && !hasBegun(rollout)) {
    return { activity: "waiting", reason: blockingOperation };
  }
  if (preparation?.problems.length) {
    const failure = { activity: "pre-checks", error: preparation.problems.join("; ") };
    return nowMs - preparation.checkedMs < CHECK_AGAIN_MS
      ? failure
      : { ...failure, needsChecks: true };
  }
  const prepared = new Set(preparation?.pulls.map(({ machine }) => machine));
  if (
    preparation === undefined ||
    moves.some(({ member: { id } }) => present.has(id) && !prepared.has(id))
  ) {
    return { activity: "pre-checks", needsChecks: true };
  }
  if (pulled !== undefined && pulled.processedCount === pulled.totalCount) return undefined;
  preparation.pulls = preparation.pulls.filter(({ machine }) => present.has(machine));
  if (preparation.pulls.length === 0) return undefined;
  const activity = "pulling images";
  if (!pulled?.lastProcessedError) {
    return { activity, reason: pulled ? `${pulled.processedCount} of ${pulled.totalCount}` : "" };
  }
  const { lastProcessedNode: node, lastProcessedImage: image, lastProcessedError: words } = pulled;
  return {
    activity,
    error: `${members.find(({ id }) => id === node)?.name ?? node} cannot pull ${image}: ${words}`,
  };
}

/** Sets the versions for new machines: the target, for each component that is fully upgraded. */
function moveDefaults(rollout: Rollout, moves: readonly Move[], members: readonly Member[]): void {
  const isAhead = (version = ""): boolean => minorOf(version) > minorOf(rollout.target);
  for (const component of COMPONENTS) {
    const left = moves.filter((move) => move.component === component);
    // In a rollback, lower the default once no machine has the newer minor: API servers are next.
    const isOver = isAhead(rollout.components[component]?.version) &&
      !left.some(({ from }) => isAhead(from));
    if (left.length > 0 && !isOver) continue;
    const behind = members.filter(({ isControlPlane }) =>
      componentsOf(isControlPlane).includes(component)
    )
      .map(({ id }) => [id, desiredVersion(rollout, component, id)] as const)
      .filter(([, version]) => version !== rollout.target);
    rollout.components[component] = create(ComponentSchema, {
      version: rollout.target,
      machines: Object.fromEntries(behind),
    });
  }
}

function finish(rollout: Rollout, members: readonly Member[]): Progress {
  const { target } = rollout;
  const behind = members.flatMap((member) => {
    const told = desiredVersion(rollout, "kubelet", member.id);
    const version = told === target && !member.hasConfig
      ? member.running.kubelet?.version ?? told
      : told;
    return version === target
      ? []
      : `${member.name} (${version}, ${whyLeftOut(member) ?? "catching up"})`;
  });
  moveDefaults(rollout, [], members);
  if (behind.length === 0) rollout.components = {};
  rollout.version = target;
  rollout.isReverting = false;
  delete rollout.preparation;
  return behind.length === 0 ? {} : {
    reason: `skipped machines, which are upgraded when they are available: ${listedNames(behind)}`,
  };
}
