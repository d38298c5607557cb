// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps before a machine gets a configuration: the canary, the slot and the baseline.
 *
 * @module
 */

import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  type DeferredChange,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { needsCanaryReboot, type SettingChange } from "../../../talos/config/effects/settings.ts";
import { keyOf, openChanges, overlaps, probeKindsOf } from "../../safety/probes/deferred.ts";
import { isAdditional, isSkipped, lacksBaseline } from "../../safety/probes/results.ts";
import { PROBE_POLL_MS } from "../../safety/probes/runner.ts";
import {
  type Member,
  SLOW_POLL_MS,
  type Spec,
  type VerificationFacts,
  type VerificationPlan,
  write,
} from "./verification_facts.ts";

export function isTestedByReboot(change: SettingChange, facts: VerificationFacts): boolean {
  return facts.hasCanaryReboots && needsCanaryReboot(change, facts.talosVersion);
}

export function kindsOf(changes: readonly SettingChange[], facts: VerificationFacts): ProbeKind[] {
  return probeKindsOf(changes).filter((kind) =>
    !isSkipped(kind, facts.maintenance?.spec.skippedProbes)
  );
}

/** The steps before the configuration is applied. */
export function prepare(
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
    const isFollower = untested.length === 0 && !facts.isFirstOfSet &&
      !(LABEL_CONTROL_PLANE_ROLE in labels);
    const kinds = unlistedKinds(kindsOf(deferred, facts), spec, facts, isFollower);
    const baseline = facts.needsFix ? Result.UNKNOWN : Result.PENDING;
    const hasObjects = spec.hasObjects || kinds.some((kind) => kind !== "dns" && kind !== "time");
    if (kinds.length > 0) {
      return {
        ...write(machine, { ...spec, phase: Phase.BASELINE, hasObjects, reason: "" }),
        action: {
          kind: "list",
          kinds,
          probes: spec.probes,
          baseline,
          ...isFollower && { changedPeers: facts.changedPeers ?? [] },
        },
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

/**
 * After the first of their set, workers need only the lookups that try mode waits for, and a test
 * against changed machines.
 */
function unlistedKinds(
  kinds: readonly ProbeKind[],
  { probes }: Spec,
  { changedPeers = [], needsFix }: VerificationFacts,
  isFollower: boolean,
): ProbeKind[] {
  const listed = probes.filter((probe) => isFollower || !isAdditional(probe));
  return kinds.filter((kind) =>
    (!isFollower || kind === "dns" || kind === "network" && changedPeers.length > 0 && !needsFix) &&
    !listed.some((probe) => (probe.test ? "network" : probe.kind) === kind)
  );
}

/** The machine to wait for, and its failure if it has one. `untested` lacks the own entry. */
function findCanaryWait(
  { metadata: { id, labels } }: Member,
  spec: Spec,
  untested: readonly string[],
  facts: VerificationFacts,
): Pick<Spec, "canary" | "reason"> & { untestedHold?: string } | undefined {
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
  const risks = facts.canaries?.spec.untested.filter((each) => each.changeId === spec.changeId) ??
    [];
  const { hold } = risks.find((each) => each.hold !== "") ?? {};
  if (hold) return { canary: "", reason: "", untestedHold: hold };
  const isAccepted = risks.some(({ failedOn }) => failedOn.length > 0);
  const [earlier] = LABEL_CONTROL_PLANE_ROLE in labels && !isAccepted ? failures : [];
  return earlier === undefined ? { canary: "", reason: "" } : {
    canary: earlier.machine,
    reason: "a control plane gets it only after another machine has passed",
  };
}
