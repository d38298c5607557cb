// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides the next step in the test of a configuration change that takes effect later.
 *
 * The probes run before the change and after it. They stay required through further changes, so a
 * revert needs no new baseline and must repair what the change broke.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { Plan, Write } from "../../cosi/plan.ts";
import type { Resource, SpecOf } from "../../cosi/resource.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  ConfigVerificationSpecSchema,
  type DeferredChange,
  DeferredChangeSchema,
  type Probe,
  Probe_Result as Result,
} from "../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfig } from "../../resources/config/cluster_machine_config.ts";
import type { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import type {
  ClusterCanaries,
  ConfigVerification,
} from "../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import type { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findMachineHold } from "../../resources/maintenance/hold.ts";
import {
  needsCanaryReboot,
  readSettings,
  type SettingChange,
} from "../../talos/config/effects/settings.ts";
import type { ProbeKind } from "../../lang/probe_kinds.ts";
import { redactedText } from "../config/apply/config_text.ts";
import { isTalosReady } from "../config/apply/return_plan.ts";
import { HEALTH_POLL_MS } from "../health/gate.ts";
import type { Verdict } from "../health/stabilization.ts";
import type { SlotState } from "../rollout/slot_state.ts";
import type { LiveStatus } from "../talos/live_status.ts";
import { findDeferred, hashOf, keyOf, openChanges } from "./deferred.ts";

type Spec = SpecOf<typeof ConfigVerification>;
type Member = Resource<typeof ClusterMachine>;

/** The stored inputs of the plan. */
export interface VerificationInputs {
  readonly config: Resource<typeof ClusterMachineConfig> | undefined;
  readonly applied: Resource<typeof ClusterMachineConfigStatus> | undefined;
  readonly current: Resource<typeof ConfigVerification> | undefined;
}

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
  /** The machine has stayed broken, so the change may be its fix. */
  readonly isBroken?: boolean;
  /** A risk or Talos itself keeps the configuration from this machine. */
  readonly isRefused?: boolean;
  /** The result of the health checks, once the machine has the configuration. */
  readonly verdict?: Verdict | undefined;
  readonly nowMs: number;
}

/** Lists the probes of some kinds, or runs probes and stores their results in one field. */
export type VerificationAction =
  | {
    readonly kind: "list";
    readonly kinds: readonly ProbeKind[];
    readonly probes: readonly Probe[];
    readonly baseline: Result;
  }
  | {
    readonly kind: "baseline" | "result";
    readonly probes: readonly Probe[];
    readonly run: string;
  };

/** The ranks of machines as a canary, above those of machines that have no slot. */
export const Rank = { BestWithoutSlot: 16, HoldsSlot: 17, FailsWithSlot: 18 } as const;

/** The interval at which a machine is checked that waits for another, or has failed, in ms. */
const SLOW_POLL_MS = 5_000;

const SHA256 = new WeakMap<Uint8Array, string>();

function sha256Of(data: Uint8Array): string {
  const hash = SHA256.get(data) ?? createHash("sha256").update(data).digest("hex");
  SHA256.set(data, hash);
  return hash;
}

/** Where a machine is in a change. */
export function progressOf({ config, applied, current }: VerificationInputs) {
  const { clusterMachineConfigSha256: running = "", redactedCurrentMachineConfig: text = "" } =
    applied?.spec ?? {};
  const data = config?.spec.data ?? new Uint8Array();
  // Without a valid configuration, the machine keeps the one that it has.
  const sha256 = data.length === 0 || running === "" ? running : sha256Of(data);
  const deferred = sha256 === running ? [] : findDeferred(data, text);
  const isSettling = Boolean(applied?.spec.gate);
  return {
    sha256,
    deferred,
    desiredText: () => sha256 === running ? text : redactedText(data),
    isSettling,
    isApplied: sha256 === running && !applied?.spec.applyingSha256,
    isNeeded: running !== "" && (deferred.length > 0 || current !== undefined),
  };
}

type Progress = ReturnType<typeof progressOf>;

/** Plans the ConfigVerification of a machine. */
export function planVerification(
  machine: Member,
  facts: VerificationFacts,
): Plan<typeof ConfigVerification, VerificationAction> {
  const progress = progressOf(facts);
  const { sha256, deferred, isApplied, isSettling, isNeeded } = progress;
  const stored = facts.current?.spec;
  const isCanary = facts.canaries?.spec.canaries.some((each) =>
    each.machine === machine.metadata.id
  );
  if (isNeeded && stored?.phase === Phase.PASSED && deferred.length === 0) {
    // The record stays until the rollout and the other machines have seen the result.
    if (isSettling || isCanary) return write(machine, { ...stored, configSha256: sha256 });
  }
  if (!isNeeded || deferred.length === 0 && (!isSettling || stored?.phase === Phase.PASSED)) {
    return { kind: "destroy", reason: "no change takes effect later" };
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
    ...!isSame && {
      changes: mergeChanges(earlier.changes, progress, facts),
      probes: earlier.probes.map((probe) => ({ ...probe, result: Result.PENDING })),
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

/** The changes since the last configuration that passed. A reverted one keeps its old value for the next. */
function mergeChanges(
  earlier: readonly DeferredChange[],
  { deferred, desiredText }: Progress,
  facts: VerificationFacts,
): DeferredChange[] {
  const added = deferred.flatMap((change) => {
    const needsReboot = isTestedByReboot(change, facts);
    if (!needsReboot && kindsOf([change], facts).length === 0) return [];
    const [before, after] = [hashOf(change.before), hashOf(change.after)];
    return create(DeferredChangeSchema, { id: change.id, before, after, needsReboot });
  });
  if (earlier.length === 0) return added;
  const desired = readSettings(desiredText());
  return [
    ...earlier.map((change) => ({ ...change, after: hashOf(desired.get(change.id)?.value ?? "") })),
    ...added.filter(({ id }) => !earlier.some((change) => change.id === id)),
  ];
}

function isTestedByReboot(change: SettingChange, facts: VerificationFacts): boolean {
  return facts.hasCanaryReboots && needsCanaryReboot(change, facts.talosVersion);
}

function kindsOf(changes: readonly SettingChange[], facts: VerificationFacts): ProbeKind[] {
  return [...new Set(changes.flatMap(({ effect }) => effect.probes ?? []))]
    .filter((kind) => !isSkipped(kind, facts));
}

function isSkipped(kind: string, { maintenance }: VerificationFacts): boolean {
  return maintenance?.spec.skippedProbes.includes(kind) === true;
}

/** In order of weight: it may change now, its set has a free slot, it is ready, it is a worker. */
function rankOf({ metadata: { id, labels } }: Member, facts: VerificationFacts): number {
  const { slotState: { slot, others, machineLock }, live, maintenance, nowMs } = facts;
  if (machineLock !== undefined) return 0;
  if (slot !== undefined) return facts.isBroken ? Rank.FailsWithSlot : Rank.HoldsSlot;
  if (live === undefined || facts.isRefused) return 0;
  const merits = [
    findMachineHold(maintenance?.spec, id, nowMs) === undefined,
    others.length === 0,
    isTalosReady(live),
    !(LABEL_CONTROL_PLANE_ROLE in labels),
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
): Plan<typeof ConfigVerification, VerificationAction> {
  const { id, labels } = machine.metadata;
  const { canaries = [], passed = [] } = facts.canaries?.spec ?? {};
  const own = canaries.find((each) => each.machine === id)?.changes ?? [];
  const untested = openChanges(spec).filter((change) => !passed.includes(keyOf(change)));
  const isReady = isListed && spec.phase === Phase.VERIFYING;
  if (!isReady && !facts.isBroken && untested.some((change) => !own.includes(keyOf(change)))) {
    const keys = untested.map(keyOf);
    const { machine: canary = "" } = canaries.find((each) =>
      each.machine !== id && each.changes.some((key) =>
        keys.includes(key)
      )
    ) ?? {};
    const waiting = write(machine, { ...spec, phase: Phase.WAITING_FOR_CANARY, canary });
    return { ...waiting, retryAfterMs: SLOW_POLL_MS };
  }
  if (facts.slotState.slot === undefined) {
    const waiting = write(machine, { ...spec, phase: Phase.WAITING_FOR_SLOT });
    return { ...waiting, retryAfterMs: SLOW_POLL_MS };
  }
  if (!isListed) {
    // After a canary, workers need only the lookups that try mode waits for.
    const isFollower = untested.length === 0 && !(LABEL_CONTROL_PLANE_ROLE in labels);
    const kinds = kindsOf(deferred, facts).filter((kind) =>
      (!isFollower || kind === "dns") && !spec.probes.some((probe) => probe.kind === kind)
    );
    const baseline = facts.isBroken ? Result.UNKNOWN : Result.PENDING;
    return {
      ...write(machine, { ...spec, phase: Phase.BASELINE }),
      action: { kind: "list", kinds, probes: spec.probes, baseline },
      retryAfterMs: 0,
    };
  }
  if (spec.probes.some(({ baseline }) => baseline === Result.PENDING)) {
    const action = { kind: "baseline", probes: spec.probes, run: spec.configSha256 } as const;
    return { ...write(machine, spec), action, retryAfterMs: HEALTH_POLL_MS };
  }
  // A broken canary has not waited until it was also selected for its new changes.
  const isOwn = (change: DeferredChange) =>
    own.includes(keyOf(change)) || facts.isBroken === true && own.length > 0;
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

/** The steps after the configuration is applied. The health checks show that Talos has acted on it. */
function verify(
  machine: Member,
  before: Spec,
  facts: VerificationFacts,
): Plan<typeof ConfigVerification, VerificationAction> {
  const { boot, verdict, live, applied } = facts;
  const probes = before.probes.filter(({ kind, baseline }) =>
    !isSkipped(kind, facts) && baseline !== Result.PENDING
  );
  const spec = { ...before, phase: Phase.VERIFYING, probes };
  const pending = (reason: string, retryAfterMs = HEALTH_POLL_MS) => ({
    ...write(machine, { ...spec, reason }),
    retryAfterMs,
  });
  const passed = write(machine, { ...spec, phase: Phase.PASSED, reason: "" });
  const isCanary = facts.canaries?.spec.canaries.some((each) =>
    each.machine === machine.metadata.id
  );
  if (probes.length === 0 && spec.bootToEnd === "" && !isCanary) return passed;
  if (live === undefined) return pending("the Talos API is unreachable", SLOW_POLL_MS);
  // After a restore, the machine may run another configuration than its status says.
  const { restoreHold } = facts.slotState;
  if (restoreHold !== undefined) return pending(restoreHold.message, SLOW_POLL_MS);
  if (spec.bootToEnd === boot || applied?.spec.preRebootBootId === boot) {
    return pending("the machine has not rebooted yet");
  }
  if (!verdict?.isPassed) return pending(verdict?.reason ?? "the machine has not been checked yet");
  const open = probes.filter(isOpen);
  if (open.length === 0) return passed;
  const failed = open.find(({ result }) => result === Result.FAILED);
  return {
    ...pending(
      failed === undefined ? "the probes are running" : `probe "${failed.kind}": ${failed.message}`,
      failed === undefined ? HEALTH_POLL_MS : SLOW_POLL_MS,
    ),
    action: { kind: "result", probes, run: `${spec.configSha256} ${boot}` },
  };
}

/** Whether a probe must run, or run again, after the change. */
export function isOpen({ baseline, result }: Probe): boolean {
  return baseline !== Result.FAILED &&
    (result === Result.PENDING || result === Result.FAILED && baseline === Result.PASSED);
}

/** Whether a change has broken a probe. The message stays until the probe runs again. */
export function hasFailed({ baseline, result, message }: Probe): boolean {
  return baseline === Result.PASSED && result !== Result.UNKNOWN && message !== "";
}

function write({ metadata }: Member, spec: Spec): Write<typeof ConfigVerification, never> {
  return { kind: "write", labels: metadata.labels, spec };
}
