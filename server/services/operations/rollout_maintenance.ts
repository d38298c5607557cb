// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and edits the holds that the rollout verbs store. @module */

import { create, equals } from "@bufbuild/protobuf";
import { deriveRolloutHolds } from "../../../controllers/rollout/records/hold_status.ts";
import { peekControls, peekHolds } from "../../../controllers/shared/holds.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import {
  type ClusterMaintenanceSpec,
  type RolloutControl,
  RolloutControlSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { type Change, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { listActiveHolds } from "../../../resources/maintenance/active_holds.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import type { HoldState } from "../../../resources/maintenance/hold.ts";
import { revisionOf } from "../../../resources/maintenance/restore_pause.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import type { Expansion } from "./expansion.ts";
import { isUnended, listRollouts, type NamedRollout, type VerbContext } from "./rollout_target.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";

/** A line of a plan. */
export type Note = NonNullable<Expansion["notes"]>[number];

/** A statement about a cluster that is no warning. */
export function noteOn(cluster: string, text: string, weight = Weight.NOTHING): Note {
  return { ref: refOf(Cluster, cluster), text, weight };
}

/** The stored spec, or an empty one. */
export function readMaintenance({ state }: VerbContext, cluster: string): ClusterMaintenanceSpec {
  return peekResource(state, ClusterMaintenance, cluster)?.spec ??
    create(ClusterMaintenance.schema);
}

/** No change if the fields have these values already. */
export function editMaintenance(
  context: VerbContext,
  cluster: string,
  fields: Partial<ClusterMaintenanceSpec>,
): Change[] {
  const before = readMaintenance(context, cluster);
  const spec = { ...before, ...fields };
  if (equals(ClusterMaintenance.schema, before, spec)) return [];
  const stored = context.state.peek(refOf(ClusterMaintenance, cluster))?.metadata;
  const isRestored = peekResource(context.state, RestoreCheck, cluster) !== undefined;
  const resource = draftOf(ClusterMaintenance, stored ?? newMetadata(ClusterMaintenance, cluster), {
    spec: stored && isRestored && "pause" in fields
      ? { ...spec, pauseRevision: revisionOf(stored) }
      : spec,
  });
  return [changeMessageOf({ verb: stored ? "update" : "create", resource })];
}

/** Changes the decisions on some rollouts, and drops those on ended rollouts and drains. */
export function editControls(
  context: VerbContext,
  cluster: string,
  chosen: readonly NamedRollout[],
  fields: Partial<RolloutControl>,
): RolloutControl[] {
  const controls = peekControls(context.state, cluster);
  const { drains = [] } = peekResource(context.state, ClusterDrainStatus, cluster)?.spec ?? {};
  const ofDrains = controls.filter(({ rollout }) =>
    drains.some(({ keys }) => keys.includes(rollout))
  );
  const ofRollouts = listRollouts(context.state, cluster).filter(isUnended).flatMap(
    ({ stored: { id } }) => {
      const stored = controls.find(({ rollout }) => rollout === id);
      if (!chosen.some((each) => each.stored.id === id)) return stored ?? [];
      const next = { ...stored ?? create(RolloutControlSchema, { rollout: id }), ...fields };
      const isDecided = next.pause !== undefined || next.now;
      return stored || isDecided ? next : [];
    },
  );
  return [...ofRollouts, ...ofDrains];
}

/** No change if these decisions are stored already. */
export function storeControls(
  { state }: VerbContext,
  cluster: string,
  rollouts: RolloutControl[],
): Change[] {
  const stored = peekResource(state, ClusterRolloutControl, cluster);
  const { schema } = ClusterRolloutControl;
  const spec = create(schema, { rollouts });
  if (equals(schema, stored?.spec ?? create(schema), spec)) return [];
  const metadata = stored?.metadata ?? newMetadata(ClusterRolloutControl, cluster);
  const resource = draftOf(ClusterRolloutControl, metadata, { spec });
  return [changeMessageOf({ verb: stored ? "update" : "create", resource })];
}

/** Warns of the holds that a resume does not lift. */
export function describeRemaining(
  { state, nowMs }: VerbContext,
  cluster: string,
  { controls, ...after }: HoldState & { readonly controls?: readonly RolloutControl[] },
  shown: "all" | "pauses",
): Note[] {
  const holds = { ...peekHolds(state, cluster), ...after };
  return listActiveHolds(cluster, {
    ...holds,
    rollouts: deriveRolloutHolds(state, cluster, holds, nowMs, controls),
  }, nowMs)
    .filter(({ code }) => shown === "all" || code !== RolloutReason.OutsideMaintenanceWindow.code)
    .map(({ message, command }) => ({
      ref: refOf(Cluster, cluster),
      text: `Still held in ${cluster}: ${message}. To lift that: ${command}`,
    }));
}
