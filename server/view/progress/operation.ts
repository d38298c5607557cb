// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts that all operations share: their steps, and the position of each machine. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import {
  instantMs,
  type LiveView,
  type Metadata,
  type Resource,
  type ResourceType,
} from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import {
  type Operation,
  type Operation_Machine as MachineProgress,
  Operation_MachineSchema,
  type OperationSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { OngoingTaskSpec } from "../../../proto/gen/omni/specs_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import type { RecordedRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import type { Row } from "../fleet/row.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Obstacle, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";
import type { Situation } from "../remedies/situation.ts";

/** The cluster's machines, by UUID. */
export type Rows = ReadonlyMap<
  string,
  & Pick<Row, "name" | "state" | "stage" | "reason" | "flags">
  & Partial<Pick<Row, "cause" | "isDiagnosed">>
>;

/** The resources of one cluster, from which its progress is derived. */
export interface ProgressFacts {
  readonly cluster: Resource<typeof Cluster>;
  /** The resources with the cluster's label that the caller may read. */
  readonly view: LiveView;
  readonly reader: Situation["reader"];
  readonly rows: Rows;
  /** All resources, so that every caller gets the same verdict. Their texts are not for every caller. */
  readonly state: StateView;
  readonly mayRead: (metadata: Metadata) => boolean;
  /** The changes as the caller may read them. */
  readonly readable: (changes: PastChange[]) => PastChange[];
  readonly rollouts: readonly RecordedRollout[];
  /** The machines that lack their desired configuration. */
  readonly unconfigured: ReadonlySet<string>;
  readonly nowMs: number;
}

/** An operation whose steps are not counted yet. */
export type OperationDraft = MessageInitShape<typeof OperationSchema>;

/** The position of a machine in an operation. */
export interface Position extends Partial<Pick<MachineProgress, "text" | "sinceMs">> {
  readonly state: "failed" | "blocked" | "active" | "waiting" | "skipped" | "done";
  readonly step: number;
  /** Absent if it follows from the state. */
  readonly phase?: "queued" | "applying" | "verifying" | "failed" | "rolling-back" | "rolled-back";
}

const PHASES: Readonly<Record<Position["state"], string>> = {
  failed: "failed",
  blocked: "queued",
  active: "applying",
  waiting: "queued",
  skipped: "skipped",
  done: "done",
};

/** Why a machine is not idle, as the lists of machines say it. */
export function reasonOf({ rows }: ProgressFacts, id: string): string {
  const { reason = "", name } = rows.get(id) ?? {};
  return reason.replaceAll("<machine>", () => name || id);
}

/** The position of a machine that has passed every step. */
export const DONE: Position = { state: "done", step: 100 };

/** Whether the resource belongs to a control plane. */
export function isControlPlane({ metadata }: Resource<ResourceType>): boolean {
  return LABEL_CONTROL_PLANE_ROLE in metadata.labels;
}

/** Adds the machine's host name and role to a position. */
export function machineAt(
  { rows }: ProgressFacts,
  machine: Resource<ResourceType>,
  position: Position,
): MachineProgress {
  const { id } = machine.metadata;
  const own = { id, name: rows.get(id)?.name || id, isControlPlane: isControlPlane(machine) };
  const { state, phase = PHASES[state], text = "" } = position;
  const named = withHostNames(text, (other) => rows.get(other)?.name);
  return create(Operation_MachineSchema, { ...position, ...own, phase, text: named });
}

/** When the cluster's task of this kind was created; 0 if it has none. */
export function taskStartMs(view: LiveView, kind: OngoingTaskSpec["details"]["case"]): number {
  const task = view(OngoingTask).values().find(({ spec }) => spec.details.case === kind);
  return instantMs(task?.metadata.created);
}

/** Steps that every machine takes. */
export function stepsOf(...labels: string[]): { label: string }[] {
  return labels.map((label) => ({ label }));
}

/** Formats "2 of 6 machines ready". */
export function summarize(machines: readonly MachineProgress[], word: string, missing = 0): string {
  const total = machines.length + missing;
  const done = machines.filter(({ state }) => state === "done").length;
  return `${done} of ${total} ${total === 1 ? "machine" : "machines"} ${word}`;
}

/** The index of the step at which the operation works, or waits. */
export function currentStepOf({ machines, steps, missing }: Operation): number {
  // A machine that is blocked in its turn keeps the operation at its step.
  const stateOf = ({ state, phase }: MachineProgress): string =>
    state === "blocked" && phase !== "queued" ? "active" : state;
  const firstOf = (state: Position["state"]): number =>
    machines.reduce((low, one) => stateOf(one) === state ? Math.min(low, one.step) : low, Infinity);
  const first = (["failed", "active", "blocked", "waiting"] as const).map(firstOf).find(isFinite);
  return first ?? (missing > 0 ? 0 : steps.length - 1);
}

/** Counts the machines of each step. */
export function countSteps(operation: Operation): Operation["steps"] {
  const { steps, machines, missing, isQueued } = operation;
  const current = currentStepOf(operation);
  return steps.map((step, at) => {
    const own = machines.filter(({ isControlPlane }) =>
      !step.isForCluster && (isControlPlane || !step.isForControlPlanes)
    );
    const passed = own.filter((machine) => machine.step > at).length;
    const total = own.length + (step.isForControlPlanes ? 0 : missing);
    const isActive = at === current || own.some((one) => one.step === at && one.state === "active");
    const skipped = own.filter(({ state }) => state === "skipped").length;
    const isPassed = total === 0 ? at < current : passed > 0 && passed + skipped === total;
    const state = isQueued ? "pending" : isActive ? "active" : isPassed ? "done" : "pending";
    return { ...step, state, passed, total };
  });
}

/** The blocker for a reason that no wait has published. */
export function blockerOf(reason: Reason, machine?: MachineProgress): Obstacle {
  return create(ObstacleSchema, {
    code: reason.code,
    severity: reason.severity,
    reason: reason.message,
    needsPerson: reason.severity === "actionRequired",
    nextStep: adviceOf(reason.code),
    isFault: true,
    ...machine && { machine: machine.id, machineNames: [machine.name], count: 1 },
  });
}
