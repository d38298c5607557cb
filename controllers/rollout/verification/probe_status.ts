// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps what the latest probes and outcome checks in each machine set could not test, for statuses
 * and plans.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { distinctMessages } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, lookup, many, one, quiet, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  type UntestedMachine,
  UntestedMachineSchema,
  type UpgradeEvidence,
  UpgradeEvidenceSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterProbeStatus,
  ConfigVerification,
  RebootVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { OUTCOME_CHECKS } from "../../safety/evidence/checks.ts";
import {
  findUntested,
  isAdditional,
  isOwnProbeUntested,
  isWaived,
  lacksBaseline,
  mayRunElsewhere,
} from "../../safety/probes/results.ts";
import { CNI_FAILURE, SKIPPED_PROBES } from "../../safety/risk/untested.ts";
import { OPEN_UPGRADES } from "../../safety/risk/untested_upgrades.ts";

const INPUTS = {
  changes: many(ConfigVerification, LABEL_CLUSTER),
  reboots: many(RebootVerification, LABEL_CLUSTER),
  sets: quiet(many(MachineSet, LABEL_CLUSTER)),
  disruptions: quiet(many(MachineDisruption, LABEL_CLUSTER)),
  found: lookup(MachineSetSlots),
  // A machine's status changes while it holds a slot.
  statuses: unread(many(ClusterMachineStatus, LABEL_CLUSTER)),
  current: quiet(one(ClusterProbeStatus)),
  upgrades: quiet(OPEN_UPGRADES),
  skipped: SKIPPED_PROBES,
  cniFailure: CNI_FAILURE,
};

interface Facts extends
  Pick<
    FactsOf<typeof INPUTS>,
    "changes" | "reboots" | "disruptions" | "current" | "upgrades" | "skipped"
  > {
  readonly slots: readonly Resource<typeof MachineSetSlots>[];
  /** The machines of the stored entries that are no longer in the cluster. */
  readonly gone: readonly string[];
  readonly cniFailure?: string | undefined;
}

export function clusterProbeStatusController(): Controller {
  return defineController({
    name: "verification.ClusterProbeStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterProbeStatus,
    keepsPrimary: false,
    gather: async (_cluster, reader, { inputs: { sets, current } }) => {
      const slots = await Promise.all(
        sets.map(({ metadata }) => reader.find(MachineSetSlots, metadata.id)),
      );
      const gone: string[] = [];
      for (const { machine } of current?.spec.untested ?? []) {
        if (!await reader.find(ClusterMachineStatus, machine)) gone.push(machine);
      }
      return { slots: slots.flatMap((each) => each ?? []), gone };
    },
    plan: (_cluster, facts) => planProbeStatus(facts),
  });
}

/** Plans the ClusterProbeStatus of a cluster. */
export function planProbeStatus(facts: Facts): Plan<typeof ClusterProbeStatus> {
  const probes = listProbeResults(facts);
  const untested = facts.slots.flatMap((set) =>
    [
      probes.find(({ machineSet }) => machineSet === set.metadata.id) ?? [],
      findUntestedOutcomes(set, facts) ?? [],
    ].flat()
  ).filter(({ causes }) => causes.length > 0);
  const upgrades = listUpgradeEvidence(facts);
  const { cniFailure = "" } = facts;
  return untested.length === 0 && upgrades.length === 0 && cniFailure === ""
    ? { kind: "destroy", reason: "all checks could run" }
    : { kind: "write", spec: { untested, upgrades, cniFailure } };
}

/** One machine that has passed its probes is enough for an upgrade, whatever happens on others. */
function listUpgradeEvidence(
  { upgrades: { talos, kubernetes }, changes, reboots, disruptions, current, skipped }: Facts,
): UpgradeEvidence[] {
  const upgrading = disruptions.filter(({ spec }) => spec.purpose === Purpose.UPGRADE)
    .map(({ spec }) => spec.id);
  const tests = [
    [talos, reboots.filter(({ spec }) => upgrading.includes(spec.disruption))],
    [kubernetes, changes.filter(({ spec }) => spec.changes.some(({ isOrdered }) => isOrdered))],
  ] as const;
  return tests.flatMap(([upgrade, verifications]) => {
    if (upgrade === undefined) return [];
    const found = verifications.flatMap(
      ({ metadata: { id: machine }, spec: { phase, probes } }) => {
        const gap = findUntested(probes);
        const hasPods = probes.some(({ kind, test }) =>
          kind === "container" || test !== "" && !isAdditional({ kind, test })
        );
        const isKnown = gap === undefined
          ? hasPods && phase === Phase.PASSED
          : !mayRunElsewhere(gap) && !probes.some(lacksBaseline);
        return isKnown
          ? create(UpgradeEvidenceSchema, { upgrade, machine, ...gap && { untested: gap } })
          : [];
      },
    );
    const all = [
      ...current?.spec.upgrades.filter((each) => each.upgrade === upgrade) ?? [],
      ...found,
    ].filter(({ untested }) => !isWaived(untested, skipped));
    return all.find(({ untested }) => untested === undefined) ?? all[0] ?? [];
  });
}

/** The best results come first. A set's entry stays until pods test one of its machines again. */
function listProbeResults({ changes, reboots, current }: Facts): UntestedMachine[] {
  const latest = [...changes, ...reboots]
    .filter(({ spec: { probes } }) =>
      probes.some((probe) => probe.kind !== "dns" && !isAdditional(probe)) &&
      !probes.some(lacksBaseline)
    )
    .map(({ metadata: { id, labels }, spec: { probes } }) =>
      create(UntestedMachineSchema, {
        machine: id,
        machineSet: labels[LABEL_MACHINE_SET] ?? "",
        causes: distinctMessages(probes.filter(isOwnProbeUntested).map(({ message }) => message)),
      })
    ).sort((a, b) => a.causes.length - b.causes.length);
  return [...latest, ...current?.spec.untested.filter(({ isOutcome }) => !isOutcome) ?? []];
}

/** Every machine has its own outcome checks, so an entry stays until that machine is checked. */
function findUntestedOutcomes(
  { metadata: { id: machineSet }, spec }: Resource<typeof MachineSetSlots>,
  { disruptions, gone, current }: Facts,
): UntestedMachine | undefined {
  // Most returned slots lose their baseline, and a repair changes nothing.
  const slots = [...spec.changed.filter(({ baseline }) => baseline), ...spec.slots]
    .filter(({ purpose }) => purpose !== "repair");
  const reboots = disruptions.flatMap(({ metadata: { id, labels }, spec: { reboot } }) =>
    reboot && labels[LABEL_MACHINE_SET] === machineSet ? { ...reboot, machine: id } : []
  );
  const latest = new Map(
    [...slots, ...reboots].map((each) => [each.machine, describeSkipped(each)]),
  );
  const earlier =
    current?.spec.untested.filter((each) =>
      each.isOutcome && each.machineSet === machineSet && !latest.has(each.machine) &&
      !gone.includes(each.machine)
    ) ?? [];
  return [
    ...[...latest].map(([machine, causes]) =>
      create(UntestedMachineSchema, { machine, machineSet, causes, isOutcome: true })
    ),
    ...earlier,
  ].find(({ causes }) => causes.length > 0);
}

function describeSkipped({ baseline }: Pick<MachineSlot, "baseline">): string[] {
  if (baseline === undefined) {
    return ["the outcome checks: the machine was not read before the change"];
  }
  const skipped = OUTCOME_CHECKS.filter((check) => !baseline.checks.includes(check));
  return skipped.length === 0
    ? []
    : [`the outcome checks ${skipped.join(", ")}: they could not run before the change`];
}
