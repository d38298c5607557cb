// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives which rollouts are paused, and which machines get one change in spite of a hold: a rollout
 * with `now`, and the undo of a failed change. An exemption ends when its machine has the change.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { type Clock, withoutJumpMs } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { many, narrowedMany, onDemand, one, outside, unread } from "../../../lib/cosi/inputs.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type RolloutControl,
  type RolloutHoldStatusSpec,
  type RolloutHoldStatusSpec_Exemption as Exemption,
  RolloutHoldStatusSpec_ExemptionSchema as ExemptionSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { StagedCluster_State } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterRolloutControl,
  RolloutHoldStatus,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold, type HoldState, passesHold } from "../../../resources/maintenance/hold.ts";
import { endMsOf } from "../../../resources/maintenance/pause.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { hasWorkLeft, isAwaited } from "../../../resources/rollout/participants.ts";
import {
  kindOfChange,
  patchOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../shared/recorded_rollouts.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedWrites } from "../../../resources/staged_upgrades/staged_writes.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { CLUSTER_HOLDS, peekControls } from "../../shared/holds.ts";
import { isFailedPhase } from "../observer/phases.ts";
import { undoesFailure } from "./undo.ts";

/** A pause ends and a maintenance window closes without a watch event. */
const POLL_MS = 10_000;

export function rolloutHoldStatusController(
  { clock }: { readonly clock: Pick<Clock, "nowMs"> },
): Controller {
  return defineController({
    name: "rollout.RolloutHoldStatusController",
    primary: Cluster,
    inputs: {
      holds: CLUSTER_HOLDS,
      controls: unread(one(ClusterRolloutControl)),
      rollouts: unread(many(Rollout, LABEL_CLUSTER)),
      statuses: unread(
        narrowedMany(
          MachineRolloutStatus,
          LABEL_CLUSTER,
          (spec) => spec?.rollouts.filter(needsCalls).map(({ change }) => keyOfChange(change)),
        ),
      ),
      observations: unread(
        narrowedMany(MachineObservation, LABEL_CLUSTER, (spec) => isFailedPhase(spec?.phase)),
      ),
      state: onDemand(
        ClusterRolloutControl,
        Rollout,
        MachineRolloutStatus,
        MachineObservation,
        StagedUpgrade,
        StagedWrites,
      ),
      nowMs: outside(() => clock.nowMs()),
    },
    output: RolloutHoldStatus,
    keepsPrimary: false,
    isEager: true,
    plan: ({ metadata }, { state, holds, nowMs }) => {
      const spec = deriveRolloutHolds(state, metadata.id, holds, nowMs);
      return spec === undefined
        ? { kind: "destroy", reason: "no rollout is paused or exempt from a hold" }
        : { kind: "write", spec, retryAfterMs: POLL_MS };
    },
  });
}

/** The spec of a cluster's RolloutHoldStatus; `undefined` if no rollout is paused, urgent or an undo. */
export function deriveRolloutHolds(
  state: StateView,
  cluster: string,
  holds: HoldState,
  nowMs: number,
  controls: readonly RolloutControl[] = peekControls(state, cluster),
): RolloutHoldStatusSpec | undefined {
  if (!holds.maintenance && !holds.globalPause && controls.length === 0) return undefined;
  const rollouts = readRollouts(state, cluster).filter(({ records }) =>
    records.values().some(hasWorkLeft)
  );
  const controlOf = ({ stored }: RecordedRollout): RolloutControl | undefined =>
    controls.find(({ rollout }) => rollout === stored?.id);
  const paused = rollouts.flatMap((each) => {
    const { rollout = "", pause } = controlOf(each) ?? {};
    if (pause === undefined || withoutJumpMs(nowMs, holds.clockJumpMs) >= endMsOf(pause)) return [];
    return {
      rollout,
      pause,
      operation: kindOfChange(each.change),
      patch: patchOfChange(each.change),
    };
  });
  const urgentPatches = rollouts.length > 0 ? listUrgentStagedPatches(state, cluster) : [];
  const candidates = rollouts.filter(({ stored }) =>
    !paused.some(({ rollout }) => rollout === stored?.id)
  )
    .flatMap((each) =>
      listCandidates(
        state,
        each,
        controlOf(each)?.now || urgentPatches.includes(patchOfChange(each.change)),
      )
    );
  if (paused.length === 0 && candidates.length === 0) return undefined;
  const spec = create(RolloutHoldStatus.schema, { paused });
  return { ...spec, exemptions: selectExemptions(candidates, { ...holds, rollouts: spec }, nowMs) };
}

/** The IDs of the patches that a staged upgrade with `now` is rolling out in a cluster. */
function listUrgentStagedPatches(state: StateView, cluster: string): string[] {
  return listResources(state, StagedUpgrade)
    .filter(({ spec }) =>
      spec.settings?.change?.now &&
      clustersIn(spec, StagedCluster_State.UPGRADING).some(({ name }) => name === cluster)
    )
    .flatMap(({ metadata }) => peekResource(state, StagedWrites, metadata.id)?.spec.writes ?? [])
    .flatMap((write) => write.cluster === cluster && write.id !== "" ? write.id : []);
}

/** A machine that may be exempt for one rollout. */
interface Candidate {
  readonly machine: string;
  readonly record: MachineRollout;
  readonly isUndo: boolean;
}

function needsCalls(record: MachineRollout): boolean {
  return isAwaited(record) && !record.isHeld && record.phase !== Phase.ROLLED_BACK;
}

function listCandidates(
  state: StateView,
  { records }: RecordedRollout,
  isUrgent: boolean,
): Candidate[] {
  return [...records].filter(([, record]) => isAwaited(record)).flatMap(([machine, record]) => {
    const status = peekResource(state, MachineRolloutStatus, machine)?.spec;
    const phase = peekResource(state, MachineObservation, machine)?.spec.phase;
    const isUndo = status !== undefined && undoesFailure(record, status, phase);
    return isUndo || isUrgent ? { machine, record, isUndo } : [];
  });
}

/** A machine whose urgent patches are all held is not exempt, because other changes would pass instead. */
function selectExemptions(
  candidates: readonly Candidate[],
  holds: HoldState,
  nowMs: number,
): Exemption[] {
  const changing = new Set(
    candidates.flatMap(({ machine, record }) => needsCalls(record) ? machine : []),
  );
  return candidates.filter(({ machine }) => changing.has(machine)).flatMap(
    ({ machine, record: { change }, isUndo }) => {
      const operation = kindOfChange(change);
      const id = patchOfChange(change);
      const ofImage = change?.kind === Kind.IMAGE ? { kind: "image" } as const : undefined;
      const hold = findHold(holds, "start", {
        ...{ nowMs, machine, operation },
        change: id === "" ? ofImage : { kind: "patch", id },
      });
      if (hold === undefined || !passesHold(isUndo, hold.kind)) return [];
      const { code, message } = hold.blocker;
      return create(ExemptionSchema, {
        machine,
        operation,
        patch: patchOfChange(change),
        isUndo,
        code,
        message,
      });
    },
  );
}
