// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides the next step in the test of a configuration change.
 *
 * The probes run before the change and after it. They stay required through further changes, so a
 * revert needs no new baseline and must repair what the change broke.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  ConfigVerificationSpecSchema,
  type DeferredChange,
  DeferredChangeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { changeIdOf, hashOf } from "../../safety/probes/deferred.ts";
import { reopen } from "../../safety/probes/results.ts";
import { type Progress, progressOf } from "./progress.ts";
import { isTalosReady } from "../gate/return_plan.ts";
import { verify, watch } from "./verification_after.ts";
import { isTestedByReboot, kindsOf, prepare } from "./verification_before.ts";
import {
  isCanary,
  type Member,
  Merit,
  Rank,
  SLOW_POLL_MS,
  type VerificationFacts,
  type VerificationPlan,
  write,
} from "./verification_facts.ts";
import { hashText } from "../../config/config_hash.ts";
import { withoutExemptPorts } from "./exempt_ports.ts";

/** Plans the ConfigVerification of a machine. Probe pods never outlive the need for them. */
export function planVerification(machine: Member, facts: VerificationFacts): VerificationPlan {
  const plan = planTest(machine, facts);
  const stored = facts.current?.spec;
  if (!stored?.hasObjects || plan.kind === "wait") return plan;
  const cleanUp = { action: { kind: "cleanUp" }, retryAfterMs: SLOW_POLL_MS } as const;
  if (plan.kind === "destroy") {
    const spec = create(ConfigVerificationSpecSchema, { phase: Phase.PASSED, hasObjects: true });
    return { ...write(machine, spec), ...cleanUp };
  }
  return plan.action !== undefined || plan.spec.probes?.length ? plan : { ...plan, ...cleanUp };
}

function planTest(machine: Member, facts: VerificationFacts): VerificationPlan {
  const progress = progressOf(facts);
  const { sha256, deferred, isApplied, isSettling, isNeeded } = progress;
  const stored = facts.current?.spec;
  if (isNeeded && stored?.phase === Phase.PASSED && deferred.length === 0) {
    const spec = { ...stored, configSha256: sha256, regression: "" };
    if (facts.canaries?.spec.watched.includes(machine.metadata.id)) {
      return watch(machine, spec, facts);
    }
    // The record stays until the rollout and the other machines have seen the result.
    if (isSettling || isCanary(machine, facts)) return write(machine, spec);
  }
  if (!isNeeded || deferred.length === 0 && (!isSettling || stored?.phase === Phase.PASSED)) {
    return { kind: "destroy", reason: "no change needs a test" };
  }
  // A baseline is valid only under the slot in which it was taken.
  const isStarted = stored !== undefined && stored.phase !== Phase.PASSED &&
    (isSettling || facts.slotState.slot !== undefined);
  const keepsReboot = stored?.phase !== Phase.PASSED && mayRebootWithFix(progress, facts);
  const kept = keepsReboot && stored ? { bootToEnd: stored.bootToEnd } : {};
  const earlier = isStarted ? stored : create(ConfigVerificationSpecSchema, kept);
  const isSame = earlier.configSha256 === sha256;
  // The configuration for which the machine was to reboot may never have been sent.
  const isRebootDropped = earlier.bootToEnd === facts.boot &&
    facts.applied?.spec.preRebootBootId !== facts.boot && !(isSame && earlier.reboots) &&
    !keepsReboot;
  const spec = {
    ...earlier,
    configSha256: sha256,
    canaryRank: rankOf(machine, facts),
    canary: "",
    untestedHold: "",
    ...deferred.length > 0 && { changeId: facts.isRollback ? "" : changeIdOf(deferred) },
    hasObjects: stored?.hasObjects === true,
    hasFailed: hasFailedWith(progress, facts),
    regression: "",
    bootToEnd: isRebootDropped ? "" : earlier.bootToEnd,
    ...!isSame && {
      changes: mergeChanges(earlier.changes, progress, facts),
      probes: earlier.probes.map(reopen),
      reboots: false,
    },
  };
  if (isApplied) return verify(machine, spec, facts);
  if (deferred.length === 0) return write(machine, { ...spec, phase: Phase.VERIFYING });
  const probes = withoutExemptPorts(spec.probes, facts.firewall);
  return prepare(machine, { ...spec, probes }, facts, {
    deferred,
    isListed: isSame && spec.phase >= Phase.BASELINE,
  });
}

/**
 * Whether a broken machine waits for a change that takes effect only in a reboot. If it was rebooted
 * for a test, it still needs that second reboot after another edit, and in a later slot.
 */
function mayRebootWithFix({ deferred }: Progress, facts: VerificationFacts): boolean {
  const { needsFix, isDispensable, slotState: { slot } } = facts;
  return needsFix === true && (slot === undefined || isDispensable === true) &&
    deferred.some((change) => isTestedByReboot(change, facts));
}

/** A user may lock a broken machine before the health gate has declared its failure. */
function hasFailedWith({ sha256, isApplied }: Progress, facts: VerificationFacts): boolean {
  const { trial, applyingSha256 } = facts.applied?.spec ?? {};
  return isApplied
    ? facts.failedSha256 === sha256 || facts.slotState.machineLock !== undefined
    : trial?.step === TrialStep.UNDONE &&
      applyingSha256 === hashText(facts.config?.spec.data ?? "");
}

/** The changes since the last configuration that passed. A reverted one keeps its old value for the next. */
function mergeChanges(
  earlier: readonly DeferredChange[],
  progress: Progress,
  facts: VerificationFacts,
): DeferredChange[] {
  const added = progress.deferred.flatMap((change) => {
    const needsReboot = isTestedByReboot(change, facts);
    if (!needsReboot && kindsOf([change], facts).length === 0) return [];
    const [before, after] = [hashOf(change.before), hashOf(change.after)];
    const isOrdered = change.effect.isVersion === true && facts.isKubernetesUpgrading === true;
    return create(DeferredChangeSchema, { id: change.id, before, after, needsReboot, isOrdered });
  });
  if (earlier.length === 0) return added;
  const desired = progress.desired();
  return [
    ...earlier.map((change) => ({ ...change, after: hashOf(desired.get(change.id)?.value ?? "") })),
    ...added.filter(({ id }) => !earlier.some((change) => change.id === id)),
  ];
}

/** In order of weight: it may change now, it is a worker, its set has a free slot, it is ready. */
function rankOf({ metadata: { id, labels } }: Member, facts: VerificationFacts): number {
  const { slotState: { slot, others, machineLock, holds = {} }, live, nowMs } = facts;
  if (machineLock !== undefined) return 0;
  if (slot !== undefined) return facts.needsFix ? Rank.FailsWithSlot : Rank.HoldsSlot;
  if (live === undefined || facts.isRefused) return 0;
  // A machine that is out of service runs no workloads, and its later failure would stop no rollout.
  const isInService = !facts.slotState.isOutOfService;
  // No worker can pass the health gate before the bootstrap, which may need this very change.
  const hasPreferredRole = LABEL_CONTROL_PLANE_ROLE in labels === (facts.awaitsBootstrap === true);
  const merits = [
    findHold(holds, "start", { nowMs, machine: id, operation: "config" }) === undefined
      ? Merit.MayChangeNow
      : 0,
    hasPreferredRole ? Merit.Role : 0,
    isInService && others.length === 0 ? Merit.FreeSlot : 0,
    isInService && isTalosReady(live) ? Merit.Ready : 0,
  ];
  return merits.reduce((sum, merit) => sum + merit, 1);
}
