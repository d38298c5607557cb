// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the changes of `rollout pause`, and of the end of the global pause. @module */

import { create } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { listedNames } from "../../../lib/base/words.ts";
import { peekControls } from "../../../controllers/shared/holds.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import {
  DisruptionPurpose,
  MachineDisruptionSpec_Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type MaintenancePause,
  MaintenancePauseSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineRollout_Phase } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { nameOf } from "../../../resources/cluster/upgrade_summary.ts";
import {
  GLOBAL_PAUSE_ID,
  GlobalPause,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { endMsOf, extendPause, printTime } from "../../../resources/maintenance/pause.ts";
import {
  describeRollout,
  kindOfChange,
  patchOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../../controllers/shared/recorded_rollouts.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { viewOf } from "../../view/progress/blockers.ts";
import type { Expansion } from "./expansion.ts";
import {
  describeRemaining,
  editControls,
  editMaintenance,
  type Note,
  noteOn,
  readMaintenance,
  storeControls,
} from "./rollout_maintenance.ts";
import {
  findNode,
  isUnended,
  listClusters,
  type NamedRollout,
  refuse,
  type Target,
  type VerbContext,
} from "./rollout_target.ts";
import { canLeaveOut } from "../../../controllers/shared/inseparable.ts";

const MAX_NAMES = 10;

function pauseOf(
  { request: { reason, until }, author, nowMs }: VerbContext,
  existing: MaintenancePause | undefined,
  except: string[] = [],
): MaintenancePause {
  const pause = create(MaintenancePauseSchema, { reason, until, author, except });
  return extendPause(existing, pause, nowMs);
}

/** The machines whose change has begun. A pause stops their next call, but undoes none. */
function describeInFlight({ state }: VerbContext, cluster: string): Note[] {
  const view = viewOf(state, cluster);
  const describe = (activity: string, machines: readonly string[]): Note[] => {
    const names = listedNames(machines.map((id) => nameOf(view, id)), MAX_NAMES);
    return machines.length === 0
      ? []
      : [noteOn(cluster, `Still in flight in ${cluster}: ${activity} on ${names}.`)];
  };
  const { APPLYING, VERIFYING, ROLLING_BACK } = MachineRollout_Phase;
  const ofRollouts = readRollouts(state, cluster).flatMap((rollout) =>
    describe(
      describeRollout(rollout),
      [...rollout.records].flatMap(([id, { phase }]) =>
        [APPLYING, VERIFYING, ROLLING_BACK].includes(phase) ? id : []
      ),
    )
  );
  const listDisrupted = (wanted: DisruptionPurpose): string[] =>
    [...view(MachineDisruption)].flatMap(([id, { spec: { purpose, step } }]) =>
      purpose === wanted && step !== MachineDisruptionSpec_Step.QUEUED ? id : []
    );
  return [
    ...ofRollouts,
    ...describe("a removal", listDisrupted(DisruptionPurpose.REMOVAL)),
    ...describe("a repair", listDisrupted(DisruptionPurpose.REPAIR)),
  ];
}

/** Starts or ends the global pause. */
export function expandGlobalPause(context: VerbContext, isPaused: boolean): Expansion {
  context.requireOperator();
  const ref = refOf(GlobalPause, GLOBAL_PAUSE_ID);
  const stored = context.state.peek(ref)?.metadata;
  const pause = pauseOf(context, peekResource(context.state, GlobalPause, ref.id)?.spec.pause);
  const resource = draftOf(GlobalPause, stored ?? newMetadata(GlobalPause, ref.id), {
    spec: { pause },
  });
  const changes = [changeMessageOf({ verb: isPaused ? "update" : "delete", resource })];
  const clusters = listClusters(context).map(({ metadata }) => metadata.id);
  const say = (text: string): Note => ({ ref, text, weight: Weight.NOTHING });
  if (!isPaused) {
    const remaining = clusters.flatMap((id) =>
      describeRemaining(context, id, { globalPause: undefined }, "pauses")
    );
    return {
      changes,
      notes: [say(stored ? "Ends the global pause." : "There is no global pause."), ...remaining],
    };
  }
  const inFlight = clusters.flatMap((id) => describeInFlight(context, id));
  const notes = [
    say(
      `Pauses all clusters, repairs, release channels and git sources${
        describeEnd(context, pause)
      }. Backups and access go on.`,
    ),
    ...inFlight.length > 0 ? inFlight : [say("No machine is being changed.")],
  ];
  return { changes, notes, isForced: true };
}

function describeEnd({ request }: VerbContext, pause: MaintenancePause): string {
  const end = pause.until ? ` until ${printTime(timestampMs(pause.until))}` : "";
  const isLonger = request.until !== undefined && endMsOf(pause) > timestampMs(request.until);
  return isLonger
    ? `${end || " without an end"}, as before; to shorten a pause, resume it first`
    : end;
}

/** Pauses a cluster, or some of its rollouts. */
export function expandPause(context: VerbContext, target: Target): Expansion {
  const { id } = target.cluster.metadata;
  if (target.kind === "machine" || target.kind === "risk") {
    throw refuse(
      context,
      `name a cluster or a rollout; "rollout skip" holds the changes of one worker`,
    );
  }
  if (target.kind === "rollouts") {
    return pauseRollouts(context, id, target.rollouts.filter(isUnended));
  }
  const except = context.request.except.map((word) => {
    const node = findNode(context, word, id);
    if (node !== undefined) return node.metadata.id;
    throw refuse(
      context,
      `cluster "${id}" has no machine ${JSON.stringify(word)}`,
      "invalidArgument",
    );
  });
  const pause = pauseOf(context, readMaintenance(context, id).pause, [...new Set(except)]);
  // A pause that replaces another one can release machines, which only a full plan lists.
  return {
    changes: editMaintenance(context, id, { pause }),
    notes: [
      noteOn(id, `Pauses cluster ${id}${describeEnd(context, pause)}.`),
      ...describeInFlight(context, id),
    ],
    isForced: except.length === 0,
  };
}

function pauseRollouts(
  context: VerbContext,
  cluster: string,
  rollouts: readonly NamedRollout[],
): Expansion {
  if (context.request.except.length > 0) {
    throw refuse(context, "only the pause of a cluster has exceptions", "invalidArgument");
  }
  if (rollouts.length === 0) throw refuse(context, "the rollout has ended");
  const [longest] = peekControls(context.state, cluster)
    .filter(({ rollout }) => rollouts.some(({ stored }) => stored.id === rollout))
    .flatMap(({ pause }) => pause ?? []).sort((a, b) => endMsOf(b) - endMsOf(a));
  const pause = pauseOf(context, longest);
  const notes = rollouts.map((each) => {
    const others = isInseparable(context, each) ? " Other configuration changes wait too." : "";
    return noteOn(
      cluster,
      `Pauses ${describeRollout(each)}${describeEnd(context, pause)}.${others}`,
    );
  });
  return {
    changes: storeControls(context, cluster, editControls(context, cluster, rollouts, { pause })),
    notes: [...notes, ...describeInFlight(context, cluster)],
    isForced: true,
  };
}

/** Whether every configuration that is generated now has the change. */
function isInseparable({ state }: VerbContext, rollout: RecordedRollout): boolean {
  if (patchOfChange(rollout.change) !== "") return !canLeaveOut(state, rollout);
  return ["config", "rotation"].includes(kindOfChange(rollout.change));
}
