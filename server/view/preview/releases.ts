// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the waiting changes that start because a change lifts a lock, a pause or a maintenance window. @module */

import { deriveRolloutHolds } from "../../../controllers/rollout/records/hold_status.ts";
import { peekGlobalPause, peekHolds } from "../../../controllers/shared/holds.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterReleaseStatusSpec_State } from "../../../proto/gen/batuta/release_pb.ts";
import {
  MachineRollout_Phase,
  type RolloutChange,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import {
  StagedCluster_State,
  StagedUpgradeSpec_Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import type { RolloutKind } from "../../../resources/cluster/operation_kinds.ts";
import {
  ClusterMachineConfigStatus,
  MachinePendingUpdate,
} from "../../../resources/config/machine_config.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GLOBAL_PAUSE_ID,
  GlobalPause,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { findHold, type HoldState } from "../../../resources/maintenance/hold.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { isRolledBack } from "../../../resources/rollout/machine_rollouts.ts";
import {
  describeRollout,
  findRolloutHold,
  kindOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../../controllers/shared/recorded_rollouts.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import {
  changesToTypes,
  clustersOf,
  counted,
  type Effect,
  type Member,
  type PreviewContext,
  stayingIn,
} from "./context.ts";
import { predictRollout } from "./rollout.ts";
import { wasConfigured } from "../../../controllers/config/install/installation_plan.ts";

/** The holds of one cluster in one state. */
interface Side {
  readonly state: StateView;
  readonly holds: HoldState;
}

const CONSEQUENCES: Readonly<Record<RolloutKind, readonly [text: string, weight: Weight]>> = {
  config: [", which may need a reboot", Weight.REBOOTS],
  talos: [", with a drain and a reboot", Weight.REBOOTS],
  kubernetes: ["", Weight.RESTART],
  reboot: ["", Weight.REBOOTS],
  rotation: ["", Weight.RESTART],
};

/** The operations that only publish a wait while they are held, by controller. */
const WAITING: Readonly<Record<string, string>> = {
  "rotation.SecretRotationController": "the requested CA rotation",
  "kubernetes.ManifestGroupStatusController": "the changes of Kubernetes manifests",
  "etcd.DefragmentationController": "the defragmentation of etcd",
};

/** One effect for each released rollout and machine set, and for each other released operation. */
export async function predictReleases(context: PreviewContext): Promise<Effect[]> {
  const isGlobal = changesToTypes(context, GlobalPause).length > 0;
  const clusters = isGlobal
    ? context.before.snapshot(Cluster).map(({ metadata }) => metadata.id)
    : clustersOf(context, Cluster, MachineSetNode, ClusterMaintenance, ClusterRolloutControl)
      .keys();
  const effects = isGlobal ? predictSyncs(context) : [];
  for (const cluster of clusters) {
    await context.pause();
    const sideOf = (state: StateView): Side => {
      const holds = peekHolds(state, cluster);
      return {
        state,
        holds: { ...holds, rollouts: deriveRolloutHolds(state, cluster, holds, context.nowMs) },
      };
    };
    const sides = [sideOf(context.before), sideOf(context.after)] as const;
    effects.push(
      ...await predictRollouts(context, cluster, sides),
      ...predictOthers(context, cluster, sides),
      ...predictInstallations(context, cluster, sides),
    );
  }
  return effects;
}

function isHeld(
  { state, holds }: Side,
  machine: string,
  change: RolloutChange | undefined,
  nowMs: number,
): boolean {
  const node = state.peek(refOf(MachineSetNode, machine))?.metadata;
  return findRolloutHold(holds, change, { nowMs, machine, node }) !== undefined;
}

async function predictRollouts(
  context: PreviewContext,
  cluster: string,
  [before, after]: readonly [Side, Side],
): Promise<Effect[]> {
  const { nowMs } = context;
  const members = stayingIn(context, cluster);
  const rollouts = readRollouts(before.state, cluster);
  const predict = (
    name: string,
    change: RolloutChange | undefined,
    waits: (machine: string) => boolean,
  ): Promise<Effect[]> => {
    const isReleased = ({ metadata: { id } }: Member): boolean =>
      waits(id) && isHeld(before, id, change, nowMs) && !isHeld(after, id, change, nowMs);
    const [consequence, weight] = CONSEQUENCES[kindOfChange(change)];
    const words = (machines: string): string => `Releases ${name} on ${machines}${consequence}`;
    return predictRollout(context, members.filter(isReleased), { words, weight, isReleased: true });
  };
  const effects: Effect[] = [];
  // A patch that was rolled back stays held.
  for (const rollout of rollouts.filter(({ records }) => !records.values().some(isRolledBack))) {
    effects.push(
      ...await predict(describeRollout(rollout), rollout.change, (id) => isQueued(rollout, id)),
    );
  }
  // The first machines of an adopted cluster have no records yet.
  const isUnrecorded = (id: string): boolean =>
    before.state.peek(refOf(MachinePendingUpdate, id)) !== undefined &&
    !rollouts.some((each) => isQueued(each, id));
  return [...effects, ...await predict("a configuration change", undefined, isUnrecorded)];
}

function isQueued({ records }: RecordedRollout, machine: string): boolean {
  const phase = records.get(machine)?.phase;
  return phase === MachineRollout_Phase.QUEUED || phase === MachineRollout_Phase.APPLYING;
}

/** The operations that are no rollouts, or have not begun. */
function predictOthers(
  { nowMs }: PreviewContext,
  cluster: string,
  [before, after]: readonly [Side, Side],
): Effect[] {
  const lifted = findHold(before.holds, "startOperation", { nowMs });
  if (!lifted || findHold(after.holds, "startOperation", { nowMs })) return [];
  if (after.holds.cluster?.phase !== "running") return [];
  const { state } = before;
  const release = (name: string, machines: readonly string[] = []): Effect => ({
    ref: refOf(Cluster, cluster),
    text: `Releases ${name} in ${cluster}.`,
    weight: Weight.REBOOTS,
    machines,
  });
  const leaving = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ metadata }) => isRemovalCancelable(metadata) ? metadata.id : []);
  const unready =
    peekResource(state, ClusterRepairStatus, cluster)?.spec.cases.map(({ machine }) => machine) ??
      [];
  const staged = listResources(state, StagedUpgrade).filter(({ spec }) =>
    spec.phase !== StagedUpgradeSpec_Phase.PAUSED &&
    clustersIn(spec, StagedCluster_State.PENDING).some(({ name }) => name === cluster)
  );
  const waiting = listResources(state, ControllerWait).flatMap(
    ({ spec: { code, controller, itemType, itemId } }) => {
      if (code !== lifted.blocker.code) return [];
      const item = state.peek({ namespace: "default", type: itemType, id: itemId })?.metadata;
      return (item?.labels[LABEL_CLUSTER] ?? itemId) === cluster ? WAITING[controller] ?? [] : [];
    },
  );
  const channel = peekResource(state, ClusterReleaseStatus, cluster)?.spec.state;
  return [
    ...waiting.map((name) => ({ ...release(name), weight: Weight.RESTART })),
    ...channel === ClusterReleaseStatusSpec_State.WAITING
      ? [release("the upgrade of the release channel")]
      : [],
    ...leaving.length > 0 ? [release(`the removal and wipe of ${counted(leaving)}`, leaving)] : [],
    ...unready.length > 0 ? [release(`the auto-repair of ${counted(unready)}`, unready)] : [],
    ...staged.map(({ metadata }) => release(`staged upgrade ${metadata.id}`)),
  ];
}

function predictInstallations(
  context: PreviewContext,
  cluster: string,
  [before, after]: readonly [Side, Side],
): Effect[] {
  const { nowMs } = context;
  if (!findHold(before.holds, "install", { nowMs })) return [];
  if (findHold(after.holds, "install", { nowMs })) return [];
  const machines = stayingIn(context, cluster).map(({ metadata }) => metadata.id).filter((id) =>
    !wasConfigured(peekResource(before.state, ClusterMachineConfigStatus, id))
  );
  const text = `Releases the installation of ${counted(machines)} in ${cluster}.`;
  const ref = refOf(Cluster, cluster);
  return machines.length === 0 ? [] : [{ ref, text, weight: Weight.REBOOTS, machines }];
}

function predictSyncs({ before, after, filteredView, nowMs }: PreviewContext): Effect[] {
  if (peekGlobalPause(after, nowMs) !== undefined) return [];
  return listResources(before, GitSourceStatus)
    .filter(({ spec }) => spec.code === RolloutReason.AllClustersPaused.code)
    .map(({ metadata, spec }) => ({
      ref: refOf(GlobalPause, GLOBAL_PAUSE_ID),
      weight: Weight.REBOOTS,
      text: filteredView.has(metadata)
        ? `Releases the changes of git source ${metadata.id}: ${listedNames(spec.pending)}.`
        : `Releases ${counted(spec.pending, "change")} of a git source.`,
    }));
}
