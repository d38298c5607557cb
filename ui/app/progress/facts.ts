// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what all operations need from a cluster's resources. @module */

import { instantMs, type LiveView, type Metadata, type Resource } from "../../../cosi/resource.ts";
import type { OngoingTaskSpec } from "../../../proto/gen/omni/specs_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { OngoingTask } from "../../../resources/cluster/ongoing_task.ts";
import { nameOf } from "../../../resources/cluster/upgrade_summary.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import type { MachineProgress, Position } from "./operation.ts";

/** The resources of one cluster, from which its operations are derived. */
export interface ProgressFacts {
  readonly cluster: Resource<typeof Cluster>;
  readonly view: LiveView;
  /** The fleet's rows of the cluster's machines, by UUID. */
  readonly rows: ReadonlyMap<string, MachineRow>;
}

/** A resource with the ID and the role label of a machine. */
interface OfMachine {
  readonly metadata: Metadata;
}

/** Whether the resource belongs to a control plane. */
export function isControlPlane({ metadata }: OfMachine): boolean {
  return LABEL_CONTROL_PLANE_ROLE in metadata.labels;
}

/** Adds the machine's host name and role to a position. */
export function machineAt(
  { view, rows }: ProgressFacts,
  machine: OfMachine,
  position: Position,
): MachineProgress {
  const { id } = machine.metadata;
  const name = rows.get(id)?.name ?? nameOf(view, id);
  return { ...position, id, name, isControlPlane: isControlPlane(machine) };
}

/** When the cluster's task of this kind was created; 0 if it has none. */
export function taskStartMs(view: LiveView, kind: OngoingTaskSpec["details"]["case"]): number {
  const task = view(OngoingTask).values().find(({ spec }) => spec.details.case === kind);
  return instantMs(task?.metadata.created);
}
