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
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  ConfigVerificationSpecSchema,
  type DeferredChange,
  DeferredChangeSchema,
  type Probe,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import type { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findMachineHold } from "../../../resources/maintenance/hold.ts";
import { needsCanaryReboot, type SettingChange } from "../../../talos/config/effects/settings.ts";
import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import { isTalosReady } from "./return_plan.ts";
import { HEALTH_POLL_MS } from "./gate.ts";
import type { Verdict } from "./stabilization.ts";
import type { SlotState } from "../guards/slot_state.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { hashOf, keyOf, openChanges, overlaps, probeKindsOf } from "../probes/deferred.ts";
import { type Progress, progressOf, type VerificationInputs } from "./progress.ts";
import {
  describeFailure,
  describeOpen,
  isOpen,
  isSkipped,
  lacksBaseline,
  reopen,
  withoutSkipped,
} from "../probes/results.ts";
import { IS_DUE, nextRunMs, PROBE_POLL_MS, type ProbeAction } from "../probes/runner.ts";

type Spec = SpecOf<typeof ConfigVerification>;
type Member = Resource<typeof ClusterMachine>;
type VerificationPlan = Plan<typeof ConfigVerification, VerificationAction>;

/** The inputs of the plan of a machine that has something to verify. */
export interface VerificationFacts extends VerificationInputs {
  readonly canaries: Resource<typeof ClusterCanaries> | undefined;
  readonly maintenance: Resource<typeof ClusterMaintenance> | undefined;
  readonly slotState: SlotState;
  readonly live: LiveStatus | undefined;
  readonly boot: string;
  readonly talosVersion: string;
  /** Whether the server is configured to reboot canaries. */
  readonly hasCanaryReboots: boolean;
  /** Whether the cluster keeps its Kubernetes API while this machine reboots. */
  readonly isDispensable?: boolean;
  /** The machine is broken, or its last change has failed on it, so this change may be its fix. */
  readonly needsFix?: boolean;
  /** A risk or Talos itself keeps the configuration from this machine. */
  readonly isRefused?: boolean;
  /** The result of the health checks, once the machine has the configuration. */
  readonly verdict?: Verdict | undefined;
  /** The kubelet is healthy and reaches the API, although the verdict may not have passed. */
  readonly hasKubelet?: boolean;
  /** The health checks that a canary fails after it has passed. */
  readonly regression?: { readonly text: string; readonly isSettled: boolean } | undefined;
  /** The hash of the configuration with which the machine has failed the health gate. */
  readonly failedSha256?: string | undefined;
  readonly isFirstOfSet?: boolean;
  readonly isKubernetesUpgrading?: boolean;
  readonly nowMs: number;
}

/** Lists the probes of some kinds, runs probes, or deletes their pods and Services. */
export type VerificationAction =
  | {
    readonly kind: "list";
    readonly kinds: readonly ProbeKind[];
    readonly probes: readonly Probe[];
    readonly baseline: Result;
  }
  | ProbeAction
  | { readonly kind: "cleanUp" };

/** The ranks of machines as a canary, above those of machines that have no slot. */
export const Rank = {
  MayChangeNow: 9,
  BestWithoutSlot: 16,
  HoldsSlot: 17,
  FailsWithSlot: 18,
} as const;

/** The interval at which a machine is checked that waits for another, or has failed, in ms. */
const SLOW_POLL_MS = 5_000;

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
  const earlier = isStarted ? stored : create(ConfigVerificationSpecSchema);
  const isSame = earlier.configSha256 === sha256;
  // The configuration for which the machine was to reboot may never have been sent.
  const isRebootDropped = earlier.bootToEnd === facts.boot &&
    facts.applied?.spec.preRebootBootId !== facts.boot;
  const spec = {
    ...earlier,
    configSha256: sha256,
    canaryRank: rankOf(machine, facts),
    canary: "",
    hasObjects: stored?.hasObjects === true,
    hasFailed: hasFailedWith(progress, facts),
    regression: "",
    ...!isSame && {
      changes: mergeChanges(earlier.changes, progress, facts),
      probes: earlier.probes.map(reopen),
      reboots: false,
      bootToEnd: isRebootDropped ? "" : earlier.bootToEnd,
    },
  };
  if (isApplied) return verify(machine, spec, facts);
  if (deferred.length === 0) return write(machine, { ...spec, phase: Phase.VERIFYING });
  return prepare(machine, spec, facts, {
    deferred,
    isListed: isSame && spec.phase >= Phase.BASELINE,
  });
}

function isCanary({ metadata: { id } }: Member, { canaries }: VerificationFacts): boolean {
  return canaries?.spec.canaries.some(({ machine }) => machine === id) === true;
}

/** A user may lock a broken machine before the health gate has declared its failure. */
function hasFailedWith({ sha256, isApplied }: Progress, facts: VerificationFacts): boolean {
  const { trial, applyingSha256 } = facts.applied?.spec ?? {};
  return isApplied
    ? facts.failedSha256 === sha256 || facts.slotState.machineLock !== undefined
    : trial?.step === TrialStep.UNDONE && applyingSha256 === sha256;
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

function isTestedByReboot(change: SettingChange, facts: VerificationFacts): boolean {
  return facts.hasCanaryReboots && needsCanaryReboot(change, facts.talosVersion);
}

function kindsOf(changes: readonly SettingChange[], facts: VerificationFacts): ProbeKind[] {
  return probeKindsOf(changes).filter((kind) =>
    !isSkipped(kind, facts.maintenance?.spec.skippedProbes)
  );
}

/** In order of weight: it may change now, it is a worker, its set has a free slot, it is ready. */
function rankOf({ metadata: { id, labels } }: Member, facts: VerificationFacts): number {
  const { slotState: { slot, others, machineLock }, live, maintenance, nowMs } = facts;
  if (machineLock !== undefined) return 0;
  if (slot !== undefined) return facts.needsFix ? Rank.FailsWithSlot : Rank.HoldsSlot;
  if (live === undefined || facts.isRefused) return 0;
  const merits = [
    findMachineHold(maintenance?.spec, id, nowMs) === undefined,
    !(LABEL_CONTROL_PLANE_ROLE in labels),
    others.length === 0,
    isTalosReady(live),
  ];
  return 1 + merits.reduce((sum, merit) => 2 * sum + Number(merit), 0);
}

/** The steps before the configuration is applied. */
function prepare(
  machine: Member,
  spec: Spec,
  facts: VerificationFacts,
  { deferred, isListed }: {
    readonly deferred: readonly SettingChange[];
    readonly isListed: boolean;
  },
): VerificationPlan {
  const { id, labels } = machine.metadata;
  const { canaries = [], passed = [] } = facts.canaries?.spec ?? {};
  const own = canaries.find((each) => each.machine === id)?.changes ?? [];
  const untested = openChanges(spec).filter((change) =>
    !change.isOrdered && !passed.includes(keyOf(change))
  );
  const isReady = isListed && spec.phase === Phase.VERIFYING;
  const wait = !isReady && !facts.needsFix &&
    findCanaryWait(machine, spec, untested.map(keyOf).filter((key) => !own.includes(key)), facts);
  if (wait) {
    const waiting = write(machine, { ...spec, ...wait, phase: Phase.WAITING_FOR_CANARY });
    return { ...waiting, retryAfterMs: SLOW_POLL_MS };
  }
  if (facts.slotState.slot === undefined) {
    const waiting = write(machine, { ...spec, phase: Phase.WAITING_FOR_SLOT });
    if (untested.length > 0 || facts.needsFix) return { ...waiting, retryAfterMs: SLOW_POLL_MS };
    // A maintenance window changes the rank without a watch event.
    return facts.maintenance?.spec.windows.length ? { ...waiting, retryAfterMs: 60_000 } : waiting;
  }
  if (!isListed) {
    // After the first of their set, workers need only the lookups that try mode waits for.
    const isFollower = untested.length === 0 && !facts.isFirstOfSet &&
      !(LABEL_CONTROL_PLANE_ROLE in labels);
    const kinds = kindsOf(deferred, facts).filter((kind) =>
      (!isFollower || kind === "dns") &&
      !spec.probes.some((probe) => (probe.test ? "network" : probe.kind) === kind)
    );
    const baseline = facts.needsFix ? Result.UNKNOWN : Result.PENDING;
    const hasObjects = spec.hasObjects || kinds.some((kind) => kind !== "dns" && kind !== "time");
    if (kinds.length > 0) {
      return {
        ...write(machine, { ...spec, phase: Phase.BASELINE, hasObjects, reason: "" }),
        action: { kind: "list", kinds, probes: spec.probes, baseline },
        retryAfterMs: 0,
      };
    }
  }
  if (spec.probes.some(lacksBaseline)) {
    const action = { kind: "baseline", probes: spec.probes, run: spec.configSha256 } as const;
    return {
      ...write(machine, { ...spec, phase: Phase.BASELINE }),
      action,
      retryAfterMs: PROBE_POLL_MS,
    };
  }
  // A broken canary has not waited until it was also selected for its new changes.
  const isOwn = (change: DeferredChange) =>
    own.includes(keyOf(change)) || facts.needsFix === true && own.length > 0;
  // A canary that has booted with a setting must also boot with its correction.
  const reboots = isReady ? spec.reboots : facts.isDispensable === true &&
    deferred.some((change) =>
      isTestedByReboot(change, facts) &&
      (spec.bootToEnd !== "" ||
        untested.some((each) => each.id === change.id && isOwn(each)))
    );
  const bootToEnd = reboots ? facts.boot : spec.bootToEnd;
  return write(machine, { ...spec, phase: Phase.VERIFYING, reboots, bootToEnd });
}

/** The machine to wait for, and its failure if it has one. `untested` lacks the own entry. */
function findCanaryWait(
  { metadata: { id, labels } }: Member,
  spec: Spec,
  untested: readonly string[],
  facts: VerificationFacts,
): Pick<Spec, "canary" | "reason"> | undefined {
  const { canaries = [], failed = [] } = facts.canaries?.spec ?? {};
  const keys = openChanges(spec).map(keyOf);
  const failures = failed.filter(({ machine, changes }) =>
    machine !== id && overlaps(changes, keys)
  );
  const canary = canaries.find(({ machine, changes }) =>
    machine !== id && overlaps(changes, untested)
  );
  // A canary in the health gate reports its failure itself.
  if (
    canary !== undefined &&
    failures.every((each) => each.machine === canary.machine || !each.regression)
  ) {
    return { canary: canary.machine, reason: "" };
  }
  const broken = failures.find(({ regression }) => regression !== "");
  if (broken !== undefined) return { canary: broken.machine, reason: broken.regression };
  if (untested.length === 0) return undefined;
  const [earlier] = LABEL_CONTROL_PLANE_ROLE in labels ? failures : [];
  return earlier === undefined ? { canary: "", reason: "" } : {
    canary: earlier.machine,
    reason: "a control plane gets it only after another machine has passed",
  };
}

/** The steps after the configuration is applied. The health checks show that Talos has acted on it. */
function verify(
  machine: Member,
  before: Spec,
  facts: VerificationFacts,
): VerificationPlan {
  const { boot, verdict, live, applied } = facts;
  const probes = withoutSkipped(before.probes, facts.maintenance?.spec.skippedProbes).filter((
    probe,
  ) => !lacksBaseline(probe));
  const failure = describeFailure(probes);
  const regression = live === undefined || facts.slotState.machineLock ? "" : failure;
  const hasFailed = before.hasFailed || failure !== "";
  const spec = { ...before, phase: Phase.VERIFYING, probes, regression, hasFailed };
  const pending = (reason: string, retryAfterMs = HEALTH_POLL_MS) => ({
    ...write(machine, { ...spec, reason }),
    retryAfterMs,
  });
  const slot = isCanary(machine, facts) ? facts.slotState.slot : undefined;
  const passed = write(machine, {
    ...spec,
    phase: Phase.PASSED,
    reason: "",
    hasFailed: false,
    slot,
  });
  if (probes.length === 0 && spec.bootToEnd === "" && !isCanary(machine, facts)) return passed;
  if (live === undefined) return pending("the Talos API is unreachable", SLOW_POLL_MS);
  // After a restore, the machine may run another configuration than its status says.
  const { restoreHold } = facts.slotState;
  if (restoreHold !== undefined) return pending(restoreHold.message, SLOW_POLL_MS);
  if (spec.bootToEnd === boot || applied?.spec.preRebootBootId === boot) {
    return pending("the machine has not rebooted yet");
  }
  const run = `${spec.configSha256} ${boot}`;
  if (!verdict?.isPassed) {
    // System pods that cannot start look like slow ones. A container without a download tells them apart.
    const isStuck = verdict?.isOverdue && facts.hasKubelet && probes.some(IS_DUE.early);
    return {
      ...pending(verdict?.reason ?? "the machine has not been checked yet"),
      ...isStuck && { action: { kind: "early", probes, run } },
    };
  }
  if (!probes.some(isOpen)) return passed;
  return {
    ...pending(describeOpen(probes), nextRunMs(probes)),
    action: { kind: "result", probes, run },
  };
}

/** Checks a canary that has passed, while other machines still wait for its changes. */
function watch(machine: Member, spec: Spec, facts: VerificationFacts): VerificationPlan {
  const { live, slotState, regression: found, maintenance, boot } = facts;
  if (live === undefined || slotState.machineLock !== undefined) return write(machine, spec);
  const probes = withoutSkipped(spec.probes, maintenance?.spec.skippedProbes);
  const failure = describeFailure(probes);
  const regression = failure || (found?.text ?? "");
  return {
    ...write(machine, {
      ...spec,
      probes,
      regression,
      hasFailed: failure !== "" || found?.isSettled === true,
    }),
    ...found === undefined &&
      { action: { kind: "watch", probes, run: `${spec.configSha256} ${boot}` } },
    retryAfterMs: found === undefined ? SLOW_POLL_MS : HEALTH_POLL_MS,
  };
}

function write({ metadata }: Member, spec: Spec): Write<typeof ConfigVerification, never> {
  return { kind: "write", labels: metadata.labels, spec };
}
