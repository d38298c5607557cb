// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the steps and records of rollouts that releases up to 0.5.0 have left unfinished. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createResource, listResources, peekResource } from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import {
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as Phase,
} from "../../proto/gen/batuta/observation_pb.ts";
import type { MachineSlot } from "../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { MachineObservation } from "../../resources/config/machine_observation.ts";
import { RolloutWatch } from "../../resources/config/rollout_watch.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { type Migration, rewrite } from "./migration.ts";

const OBSERVER = "rollout.MachineObservationController";

export const unfinishedRollouts: Migration = {
  name: "unfinished rollouts",
  run: async (state) =>
    await endCanaryDrains(state) + await observeFailures(state) +
    // An upgrade inspected its node itself before the drain.
    await rewrite(
      state,
      MachineUpgrade,
      ({ spec }) =>
        spec.step === UpgradeStep.INSPECT
          ? { spec: { ...spec, step: UpgradeStep.DRAIN } }
          : undefined,
    ) +
    await rewrite(state, MachineSetSlots, ({ spec }) => {
      const [slots, changed] = [spec.slots.map(withAnswers), spec.changed.map(withAnswers)];
      return { spec: { ...spec, slots, changed } };
    }) +
    // The watch had unchanged machines too, for comparison.
    await rewrite(state, RolloutWatch, ({ spec }) => (
      { spec: { ...spec, machines: spec.machines.filter(({ changes }) => changes.length > 0) } }
    )),
};

/** A canary was cordoned under a budget slot, and drained only in part. */
async function endCanaryDrains(state: StateCore): Promise<number> {
  return await rewrite(
    state,
    MachineDisruption,
    ({ spec }) =>
      spec.purpose === Purpose.CANARY
        ? { spec: { ...spec, purpose: Purpose.CONFIG, step: Step.UNCORDON, tickets: [] } }
        : undefined,
  ) + await rewrite(state, ClusterDisruptions, ({ spec }) => (
    { spec: { ...spec, grants: spec.grants.filter(({ purpose }) => purpose !== Purpose.CANARY) } }
  ));
}

/** A check without an answer before a change holds the unchanged machines, as a broken one does. */
function withAnswers(slot: MachineSlot): MachineSlot {
  const { baseline } = slot;
  const checks = baseline?.healthChecks;
  if (!baseline || !checks?.unanswered.length) return slot;
  const broken = [...checks.broken, ...checks.unanswered];
  return {
    ...slot,
    baseline: { ...baseline, healthChecks: { ...checks, broken, unanswered: [] } },
  };
}

/** A failure in the health gate had no observation, which is now its source. */
async function observeFailures(state: StateCore): Promise<number> {
  const failures = listResources(state, HealthGateFailure).filter(({ metadata, spec }) =>
    spec.configSha256 !== "" && peekResource(state, MachineObservation, metadata.id) === undefined
  );
  for (const { metadata: { id, labels }, spec: failure } of failures) {
    const slots = peekResource(state, MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "")?.spec.slots;
    const spec = {
      operation: Operation.CONFIG,
      change: failure.configSha256,
      slotNumber: slots?.find(({ machine, purpose }) => machine === id && purpose === "")?.number ??
        0n,
      phase: Phase.FAILED,
      since: failure.detected,
      failure: { ...failure, log: [], errorLine: "", patches: [] },
    };
    await createResource(state, MachineObservation, id, { spec, labels }, OBSERVER);
  }
  return failures.length;
}
