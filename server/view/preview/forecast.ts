// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts the effects of previewed changes: configuration diffs, reboots, wipes and warnings.
 *
 * @module
 */

import { hasCanary, limitOf } from "../../../controllers/rollout/scheduling/parallelism.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { Code } from "../../../lib/rpc/grpc/status.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { Configs } from "./configs.ts";
import { type Difference, findDifferences } from "./differences.ts";
import { dryRun, type DryRunResult } from "./dry_run.ts";
import { predictAssignmentEffects } from "./assignments.ts";
import { predictMembershipEffects } from "./membership.ts";
import { predictReleases } from "./releases.ts";
import { predictWorkloadRisks } from "./workload_risks.ts";
import { predictPruning } from "./pruning.ts";
import { predictRequestEffects } from "./requests.ts";
import { counted, type Effect, type Member, type PreviewContext } from "./context.ts";
import { assessPredictions, type PredictedRisk } from "./risks.ts";
import { predictUntested, predictVerification } from "./verification.ts";
import { tryNewHookJobs } from "./hook_jobs.ts";
import { predictProbeAdmission } from "./probe_admission.ts";
import { predictEtcdRestarts } from "./etcd_restarts.ts";
import { predictRollout } from "./rollout.ts";
import { predictUpgradeRisks } from "./upgrade_risks.ts";
import { predictMaintenanceEffects } from "./maintenance.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { predictDrains } from "./drains.ts";
import { predictRollbackRisks } from "./rollback.ts";
import { predictDurations } from "./duration.ts";
import { waveChangeOf } from "../../../controllers/rollout/scheduling/wave_change.ts";
import { predictDisruptions } from "./disruptions.ts";
import { predictDomainLoss } from "./failure_domains.ts";
import { predictEndpointRisks } from "./endpoint.ts";
import { predictSettingRisks } from "./settings.ts";
import { predictUnknownExtensions } from "./extensions.ts";
import { predictUpgradeChecks } from "./upgrade_checks.ts";
import { predictTalosChecks } from "./talos_checks.ts";
import { predictSoleEndpoints } from "./sole_endpoint.ts";
import { predictDependencies } from "./independence.ts";
import { predictInstallDisks } from "./install_disks.ts";
import { predictWipedStorage } from "./wiped_storage.ts";
import { predictUnconfiguredExtensions } from "./extension_configs.ts";
import { predictEndpointRemovals } from "./endpoint_removal.ts";
import { predictIneffectiveChecks, predictRemovedChecks, runNewChecks } from "./health_checks.ts";
import { predictHeldChanges } from "./held_changes.ts";
import { predictUntestedTalos } from "./untested_talos.ts";
import { predictUrgentEffects } from "./urgent.ts";
import { checkAcceptedWorkloads } from "./accepted_workloads.ts";
import { predictAccess } from "./access.ts";
import { predictInheritance, predictLeftovers } from "./orphans.ts";
import { predictFailedPatches } from "./failed_patches.ts";
import { predictJoinTransport } from "./join_transport.ts";

type Answered = Difference & DryRunResult;

/** The risk checks of everything but machine configurations. */
const RISK_PREDICTORS: readonly ((context: PreviewContext) => Promise<PredictedRisk[]>)[] = [
  predictUpgradeRisks,
  predictEndpointRisks,
  predictEndpointRemovals,
  predictSettingRisks,
  predictInheritance,
  predictFailedPatches,
];

const WITHHELD = "The machine configurations and their risks are not checked, because the change " +
  "uses secrets. An Admin's plan checks them, and so does the sync.";
const MAX_LISTED = 100;
const MAX_EFFECTS = 20;
const MAX_DRY_RUNS = 8;
const UNASKED: DryRunResult = {
  reboot: Reboot.UNKNOWN,
  details: `Dry runs were made for the ${MAX_DRY_RUNS} largest groups only.`,
};

/** Builds the forecast. If time runs out, only configuration diffs are omitted, never a wipe. */
export async function forecast(
  context: PreviewContext,
  configs: Configs,
  talos: Pick<TalosApi, "tryConfiguration">,
  /** Checks the machines that the changes add to clusters, once they are in the overlay. */
  checkJoining?: () => Promise<
    { problems: { change: number; text: string }[]; risks: PredictedRisk[] }
  >,
) {
  const pruning = await predictPruning(context, configs.patchText);
  const membership = await predictMembershipEffects(context, configs);
  const installs = await predictInstallDisks(context, configs, membership);
  const moves = [...await predictMoves(context, membership, installs.effects), ...pruning.effects];
  const { differences, unseen, risks: predictedRisks } = await findDifferences(context, configs);
  const ask = (members: Member[]) => dryRun(context, configs, talos, members);
  const answered = await withDryRuns(differences, ask);
  const admission = await predictProbeAdmission(context, answered, configs.patchText);
  const hooks = await tryNewHookJobs(context);
  const workloads = await predictWorkloadRisks(context, answered);
  const versions = await predictTalosChecks(context, configs, unseen);
  const all = [
    ...moves,
    ...await predictConfigEffects(context, answered, unseen),
    ...predictVerification(context, answered),
    ...[admission, hooks, workloads, versions].flatMap(({ effects }) => effects),
    ...await predictHeldChanges(context),
    ...predictUrgentEffects(context, differences),
    ...differences.flatMap((each) => warningsOf(context, each)),
    ...await predictDependencies(context, configs, differences),
    ...[...context.withheld ?? []].map((id) => ({ ref: refOf(Cluster, id), text: WITHHELD })),
    ...predictUntestedTalos(context),
    ...predictJoinTransport(context),
    ...predictLeftovers(context),
    ...await predictAccess(context),
    ...await predictUpgradeChecks(context),
    ...await predictUnknownExtensions(context),
    ...await predictUnconfiguredExtensions(context, configs),
  ];
  all.push(...await predictConsequences(context, { all, moves }, answered));
  const predicted = distinctByWeight(all);
  const joining = await checkJoining?.();
  predictedRisks.push(
    ...[joining, pruning, installs, admission, workloads].flatMap((each) => each?.risks ?? []),
  );
  for (const predict of RISK_PREDICTORS) predictedRisks.push(...await predict(context));
  const { risks, problems: refusedRisks } = await assessPredictions(context, predictedRisks);
  predicted.push(...risks.flatMap(warnOfHold));
  const refusedConfigs = listConfigProblems(differences, answered);
  const refusedByChecks = [hooks, versions, joining, await checkAcceptedWorkloads(context)].flatMap(
    (each) => each?.problems ?? [],
  );
  const actions = predicted.filter(({ weight }, at) => at < maxListedOf(weight));
  const listed = (ids: readonly string[], weight?: Weight) => ({
    count: ids.length,
    machines: ids.slice(0, maxListedOf(weight)).filter((id) =>
      id in installs.disks || context.filteredView.look(refOf(MachineStatus, id)) !== "hidden"
    ),
  });
  return {
    complete: unseen.length === 0 && answered.length <= MAX_EFFECTS &&
      actions.length === predicted.length,
    risks,
    installDisks: installs.disks,
    workloadsAtStake: [...new Set(actions.flatMap(({ atStake = [] }) => atStake))],
    problems: [refusedRisks, refusedByChecks, refusedConfigs].flat()
      .map((problem) => ({ ...problem, code: Code.InvalidArgument })),
    effects: answered.slice(0, MAX_EFFECTS).map(({ members, diff, reboot, details }) => ({
      ...listed(members.map(({ metadata }) => metadata.id)),
      diff,
      reboot,
      details,
    })),
    actions: actions.map(({ ref, text, weight, machines = [] }) => ({
      ref,
      text,
      weight: weight ?? Weight.NOTHING,
      isWarning: weight === undefined,
      ...listed(machines, weight),
    })),
  };
}

/** The effects on which machines a cluster has, and on what they are asked to do. */
async function predictMoves(
  context: PreviewContext,
  membership: Awaited<ReturnType<typeof predictMembershipEffects>>,
  installs: readonly Effect[],
): Promise<Effect[]> {
  return [
    ...membership,
    ...predictDomainLoss(context, membership),
    ...installs,
    ...await predictReleases(context),
    ...await predictMaintenanceEffects(context),
    ...await predictRequestEffects(context),
    ...predictAssignmentEffects(context),
  ];
}

function listConfigProblems(
  differences: readonly Difference[],
  answered: readonly Answered[],
): { change: number; text: string }[] {
  return [
    ...differences.flatMap(({ change, members, error }) =>
      error && !error.isOld
        ? { change, text: `${counted(members)} would get no configuration: ${error.text}` }
        : []
    ),
    ...answered.flatMap(({ change, details, isRefusal }) =>
      isRefusal ? { change, text: details } : []
    ),
  ];
}

function withDryRuns(
  differences: readonly Difference[],
  ask: (members: Member[]) => Promise<DryRunResult>,
): Promise<Answered[]> {
  return Promise.all(
    differences.filter(({ error }) => !error).map(async (each, at) => ({
      ...each,
      ...at < MAX_DRY_RUNS ? await ask(each.members) : UNASKED,
    })),
  );
}

/** The effects that follow from the others. */
async function predictConsequences(
  context: PreviewContext,
  { all, moves }: Readonly<Record<"all" | "moves", readonly Effect[]>>,
  answered: readonly Answered[],
): Promise<Effect[]> {
  const drains = await predictDrains(context, answered, all);
  return [
    ...predictUntested(context, all),
    ...drains,
    ...await predictRollbackRisks(context, answered),
    ...await predictDisruptions(context, all),
    ...await predictSoleEndpoints(context, all),
    ...predictRemovedChecks(context),
    ...await runNewChecks(context),
    ...predictIneffectiveChecks(context, all),
    ...predictDurations([...all, ...drains]),
    ...await predictWipedStorage(context, moves),
  ];
}

/** Confirmations and fingerprints are computed from the losses, so none of them is left out. */
function maxListedOf(weight: Weight | undefined): number {
  return weight === Weight.DATA_LOSS ? Infinity : MAX_LISTED;
}

function distinctByWeight(all: readonly Effect[]): Effect[] {
  const byText = new Map(
    all.map((each) => [`${each.ref.id} ${each.text} ${each.machines ?? ""}`, each]),
  );
  return [...byText.values()].sort((a, b) => (b.weight ?? 0) - (a.weight ?? 0));
}

/** A risk from an earlier change does not refuse the write, but it holds the machines. */
function warnOfHold({ id, cluster, count, machines, verdict, isExisting }: Risk): Effect[] {
  if (!isExisting || verdict < RiskVerdict.UNACKNOWLEDGED || count === 0) return [];
  const text = `${counted({ length: count })} will wait because of the risk ${id}.`;
  return [{ ref: refOf(Cluster, cluster), machines, text }];
}

/** An existing error is only a warning, so that users can fix one of two invalid patches. */
function warningsOf(
  { made }: PreviewContext,
  { cluster, change, members, error, warnings }: Difference,
): Effect[] {
  const ref = refOf(Cluster, cluster);
  const cause = made.find(({ index }) => index === change)?.ref ?? ref;
  return [
    ...error?.isOld
      ? [{ ref, text: `${counted(members)} will still get no new configuration: ${error.text}.` }]
      : [],
    ...warnings.map((text) => ({
      ref: cause,
      text: `${text.charAt(0).toUpperCase()}${text.slice(1)}.`,
    })),
  ];
}

async function predictConfigEffects(
  context: PreviewContext,
  answered: readonly Answered[],
  unseen: readonly Member[],
): Promise<Effect[]> {
  const of = (wanted: Reboot): Member[] =>
    answered.flatMap(({ reboot, members }) => reboot === wanted ? members : []);
  const changes = new Map(answered.flatMap(({ reboot, members, settings }) => {
    const change = reboot === Reboot.NO && settings ? waveChangeOf(settings) : undefined;
    return members.map((member) => [member, change] as const);
  }));
  const effectsOf = (members: Member[], weight: Weight, words: (machines: string) => string) =>
    predictRollout(context, members, {
      weight,
      words,
      operation: "config",
      hasCanary,
      changeOf: (member) => changes.get(member),
      work: weight === Weight.REBOOTS ? "reboot" : "apply",
      purpose: weight === Weight.REBOOTS ? DisruptionPurpose.CONFIG : undefined,
      limitOf: (set) => limitOf(set, true),
    });
  return [
    ...await effectsOf(
      of(Reboot.YES),
      Weight.REBOOTS,
      (machines) => `Reconfigures and reboots ${machines}`,
    ),
    ...await effectsOf(
      [...of(Reboot.UNKNOWN), ...unseen],
      Weight.REBOOTS,
      (machines) => `Reconfigures and may reboot ${machines}`,
    ),
    ...await effectsOf(
      of(Reboot.NO),
      Weight.RESTART,
      (machines) => `Reconfigures ${machines} without a reboot`,
    ),
    ...predictEtcdRestarts(context, answered),
  ];
}
