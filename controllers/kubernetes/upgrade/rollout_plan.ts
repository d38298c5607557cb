// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the steps of a Kubernetes upgrade. An API server has a step of its own, and the other
 * components of a machine share one. After the first worker, all others may share one step.
 *
 * The plan only sets desired versions. Machines get them through the normal configuration rollout.
 * The next step is stored only after the cluster reports the previous one, so the server can
 * restart at any time. Machines take their versions from the rollout, never from the Cluster, which
 * keeps the allowed version skew, also during a rollback.
 *
 * @module
 */

import { isPlannedCause } from "../../safety/evidence/why_down.ts";
import { clone, create } from "@bufbuild/protobuf";
import type { Reason } from "../../../lib/base/reason.ts";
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
  machinesOfStep,
  narrowStep,
} from "../../../resources/kubernetes/upgrade.ts";
import { whyNoKubernetesStep } from "../../../resources/talos/compatibility.ts";
import { COMPONENTS } from "../../../talos/config/kubernetes_components.ts";
import { hasPassed, type Member } from "./members.ts";
import {
  byVersion,
  listCompanions,
  listMoves,
  minorOf,
  type Move,
  selectMoves,
  whyLeftOut,
} from "./order.ts";
import {
  APPLYING,
  describeStep,
  describeUnavailable,
  followStep,
  type Progress,
  type StepFacts,
  whyUnhealthy,
} from "./step_progress.ts";
import { componentsOf } from "./desired_versions.ts";

/** The inputs of the next step, besides the stored rollout. */
export interface RolloutFacts extends StepFacts {
  readonly wanted: string;
  /** Another operation that must finish before the upgrade starts. */
  readonly blockingOperation: string | undefined;
  /** The progress of pre-pulling images. */
  readonly pulled: ImagePullStatusSpec | undefined;
}

const CHECK_AGAIN_MS = 30_000;

/** Advances the rollout by one reconciliation, and says whether the pre-flight checks must run. */
export function advanceRollout(
  before: Rollout,
  facts: RolloutFacts,
): {
  readonly rollout: Rollout;
  readonly needsChecks: boolean;
  readonly hold: Reason | undefined;
  readonly awaited: readonly string[];
} {
  const rollout = clone(RolloutSchema, before);
  const { needsChecks = false, hold, awaited = [], ...progress } = advance(rollout, facts);
  return {
    rollout: { ...rollout, activity: "", reason: "", error: "", ...progress },
    needsChecks,
    hold,
    awaited,
  };
}

function advance(rollout: Rollout, facts: RolloutFacts): Progress {
  const { wanted, members, apiError } = facts;
  const error = whyNoKubernetesStep(rollout.version, wanted);
  if (error !== undefined) {
    rollout.target = wanted;
    return { activity: "pre-checks", error };
  }
  if (rollout.target !== wanted) return changeTarget(rollout, facts);
  keepExternalVersions(rollout, members);
  const going = rollout.step && followStep(rollout, rollout.step, facts);
  if (going !== undefined) return going;
  delete rollout.step;
  const moves = listMoves(rollout, members);
  const [move, ...further] = selectMoves(rollout, moves, facts);
  const isUnderWay = rollout.version !== wanted || rollout.isReverting;
  // Without the Kubernetes API, every worker would look unready and be skipped.
  if (apiError !== undefined && isUnderWay && (!rollout.isReverting || move !== undefined)) {
    return { activity: "waiting", reason: apiError };
  }
  if (move === undefined) return finish(rollout, members);
  const hold = facts.holdOf(move.member.id);
  // A skipped machine that waits to catch up must not block other operations.
  if (hold !== undefined && !isUnderWay) {
    return {
      reason: `${move.member.id} is behind: ${hold.message}`,
      hold,
      awaited: [move.member.id],
    };
  }
  const preparing = rollout.isReverting ? undefined : prepare(rollout, moves, facts);
  if (preparing !== undefined) return preparing;
  const { member, component, from } = move;
  const furtherComponents = listCompanions(move, moves);
  const step = create(StepSchema, {
    machine: member.id,
    furtherMachines: further.map((each) => each.member.id),
    component,
    furtherComponents,
    from,
    to: wanted,
  });
  const activity = describeStep(step, member);
  if (hold !== undefined) return { activity, reason: describeHold(hold, move, moves, facts), hold };
  const blocker = whyNotNow(rollout, move, members);
  if (blocker !== undefined) return { activity, ...blocker };
  moveDefaults(rollout, moves, members);
  startStep(rollout, step);
  return { activity, reason: APPLYING };
}

function describeHold(
  hold: Reason,
  next: Move,
  moves: readonly Move[],
  { holdOf }: RolloutFacts,
): string {
  const exempt = moves.find(({ member }) => holdOf(member.id) === undefined)?.member;
  if (exempt === undefined) return hold.message;
  const order = `${next.component} on ${next.member.name} must change first`;
  return `${hold.message}; ${exempt.name} is exempt, but ${order}`;
}

/**
 * Changes the target version. The current step is rolled back at once, because it may have failed.
 * The workers that have passed a shared step keep their version until their next turn.
 */
function changeTarget(rollout: Rollout, { wanted, members }: RolloutFacts): Progress {
  const { step } = rollout;
  rollout.target = wanted;
  rollout.isReverting = wanted === rollout.version;
  delete rollout.preparation;
  if (step !== undefined && !step.isUndo && ![rollout.version, wanted].includes(step.to)) {
    const passed = new Set(members.filter(hasPassed).map(({ id }) => id));
    const open = step.furtherMachines.length === 0
      ? step
      : narrowStep(step, (id) => !passed.has(id));
    delete rollout.step;
    const fresh = { appliedMs: 0, hold: "", holdCode: "" };
    if (open) startStep(rollout, { ...open, ...fresh, from: step.to, to: step.from, isUndo: true });
  }
  return { activity: rollout.isReverting ? "reverting" : "pre-checks" };
}

function startStep(rollout: Rollout, step: Step): void {
  for (const component of componentsOfStep(step)) {
    setVersion(rollout, component, machinesOfStep(step), step.to);
  }
  rollout.step = step;
}

function setVersion(
  rollout: Rollout,
  component: string,
  machines: readonly string[],
  to: string,
): void {
  const { version } = rollout;
  const desired = rollout.components[component] ??= create(ComponentSchema, { version });
  for (const machine of machines) desired.machines[machine] = to;
  rollout.knownVersions = [...new Set([...rollout.knownVersions, version, to])];
}

/** Otherwise the step of an API server would downgrade the other components of its machine. */
function keepExternalVersions(rollout: Rollout, members: readonly Member[]): void {
  for (const { id, externalVersions } of members) {
    for (const [component, version] of externalVersions) {
      const isAhead = byVersion(version, desiredVersion(rollout, component, id)) > 0;
      const isWanted = byVersion(version, rollout.target) <= 0;
      if (isAhead && isWanted) setVersion(rollout, component, [id], version);
    }
  }
}

function whyNotNow(rollout: Rollout, move: Move, members: readonly Member[]): Progress | undefined {
  for (
    const member of move.member.isControlPlane
      ? members.filter(({ isControlPlane }) => isControlPlane)
      : [move.member]
  ) {
    const reason = describeUnavailable(member) ?? whyNotReady(rollout, move, member);
    if (reason !== undefined) return { reason, awaited: [member.id] };
  }
}

function whyNotReady(rollout: Rollout, move: Move, member: Member): string | undefined {
  if (!member.isControlPlane) return undefined;
  if (!member.hasConfig) return `${member.id} must first apply another configuration change`;
  // A rollback must not wait for components that the new version broke.
  if (rollout.isReverting) return undefined;
  const others = COMPONENTS.filter((each) => member !== move.member || each !== move.component);
  const failure = whyUnhealthy(member, others);
  return failure === undefined ? undefined : `${member.id} is not healthy: ${failure}`;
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
  if (pulled === undefined) return { activity, reason: "" };
  const { lastProcessedNode: node, lastProcessedImage: image, lastProcessedError: words } = pulled;
  const { name = node, downCause } = members.find(({ id }) => id === node) ?? {};
  if (isPlannedCause(downCause) && !pulled.isImageMissing) {
    return { activity, reason: `waiting for ${name} to come back` };
  }
  return words === ""
    ? { activity, reason: `${pulled.processedCount} of ${pulled.totalCount}` }
    : { activity, error: `${name} cannot pull ${image}: ${words}` };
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
    return version === target ? [] : {
      id: member.id,
      text: `${member.id} (${version}, ${whyLeftOut(member) ?? "catching up"})`,
    };
  });
  moveDefaults(rollout, [], members);
  if (behind.length === 0) rollout.components = {};
  rollout.version = target;
  rollout.isReverting = false;
  delete rollout.preparation;
  return behind.length === 0 ? {} : {
    reason: `skipped machines, which are upgraded when they are available: ${
      listedNames(behind.map(({ text }) => text))
    }`,
    awaited: behind.map(({ id }) => id),
  };
}
