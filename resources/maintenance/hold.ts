// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The only evaluation of holds: locks, restores, pauses, maintenance windows, faults of the server,
 * the stops of staged upgrades and reverts in git. A caller names its action, and {@linkcode ACTIONS}
 * says which holds apply to it.
 *
 * A new kind of hold is an entry of {@linkcode EVALUATORS}, with its source in
 * `controllers/shared/holds.ts`. A new way past a hold is a row of {@linkcode OVERRIDES}.
 *
 * @module
 */

import { withoutJumpMs } from "../../lib/base/clock.ts";
import type { Reason } from "../../lib/base/reason.ts";
import type { RestoreCheckSpec } from "../../proto/gen/batuta/durability_pb.ts";
import type {
  ClusterMaintenanceSpec,
  MaintenancePause,
  RolloutHoldStatusSpec,
  RolloutHoldStatusSpec_Exemption,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import type { RolloutKind } from "../cluster/operation_kinds.ts";
import { type PauseDetails, RolloutReason } from "../reasons/rollout.ts";
import { BackupReason } from "../reasons/backup.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { StagedStopSpec_Change } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_MACHINE_LOCKED } from "../labels.ts";
import {
  findRevertReason,
  type HeldChange,
  isStagedChange,
  patchesOf,
  type Revert,
} from "./held_change.ts";
import { detailsOf, endMsOf, printTime } from "./pause.ts";
import { findRestoreReason } from "./restore_hold.ts";
import { firstOpenMs } from "./schedule.ts";
import { findLockNote } from "./skips.ts";

/** The cause of a hold. */
export type HoldKind =
  | "clusterLock"
  | "machineLock"
  | "stateRestore"
  | "etcdRestore"
  | "pause"
  | "globalPause"
  | "rolloutPause"
  | "exemptionOfOtherChange"
  | "window"
  | "stagedStop"
  | "gitRevert"
  | "joinFault";

const LOCKS = ["clusterLock", "machineLock"] as const;
/** The pauses of a whole cluster. */
export const PAUSES = ["pause", "globalPause"] as const;

/** The holds that apply to each action, in the order in which they are reported. */
const ACTIONS = {
  /** An upgrade or a CA rotation of a cluster begins, or takes its next step. */
  startOperation: [
    "clusterLock",
    "etcdRestore",
    ...PAUSES,
    "rolloutPause",
    "window",
    "stagedStop",
    "gitRevert",
  ],
  /** A machine gets a rollout slot. An etcd restore may need its change. */
  start: [
    ...LOCKS,
    "stateRestore",
    ...PAUSES,
    "rolloutPause",
    "joinFault",
    "window",
    "stagedStop",
    "gitRevert",
  ],
  /** A call under a slot, or one that needs none. Half a change is worse than one that outlasts its window. */
  continue: [...LOCKS, "stateRestore", ...PAUSES, "rolloutPause"],
  /** A healthy machine that still has the slot of its last change gets another one. */
  reuseSlot: ["window"],
  /** A drain, reboot or wipe. The table of guards waives some of these for a broken machine. */
  disrupt: [
    ...LOCKS,
    "stateRestore",
    ...PAUSES,
    "rolloutPause",
    "etcdRestore",
    "joinFault",
    "window",
  ],
  /** The same by auto-repair. A pause has no exceptions for it, and its rule can waive the window. */
  repair: [...LOCKS, "stateRestore", ...PAUSES, "etcdRestore", "joinFault", "window"],
  /** An automatic rollback or revert. */
  undo: [...LOCKS, ...PAUSES],
  /** A user's drain, reboot, shutdown or removal of a machine is admitted. */
  request: [...PAUSES, "window"],
  /** A change enters the configuration that a machine gets next. */
  includeChange: ["stagedStop", "rolloutPause", "gitRevert", "exemptionOfOtherChange"],
  /** A machine in maintenance mode gets Talos, or its first configuration. A paused cluster may grow. */
  install: ["globalPause"],
  /** A git source writes its commit. */
  sync: ["globalPause"],
  /** A write to the Kubernetes API, which disrupts no machine. */
  writeKubernetes: ["clusterLock", ...PAUSES],
  /** The pod restarts without which Service routing stays frozen in a CA rotation. */
  finishRotation: ["stateRestore", "clusterLock"],
  /** A machine set gains or loses a member. */
  allocate: ["clusterLock", "etcdRestore", "stateRestore"],
  /** Any change at all, also an installation or a request to a provider. */
  modify: LOCKS,
  /** A decision that relies on the stored state of a machine. */
  trustState: ["stateRestore"],
} as const satisfies Record<string, readonly HoldKind[]>;

/** The holds that a user's request, or a change without a reboot, can pass. */
const OVERRIDES = {
  now: [...PAUSES, "joinFault", "window"],
  overridesLock: LOCKS,
  withoutReboot: ["joinFault"],
} as const satisfies Record<string, readonly HoldKind[]>;

/** The holds that the exemptions of a RolloutHoldStatus pass. */
const EXEMPTIONS: Record<"undo" | "now", readonly HoldKind[]> = {
  undo: [...PAUSES, "rolloutPause", "joinFault", "window", "gitRevert"],
  now: ["window"],
};

/** These operations reach a machine in its configuration. */
const CONFIGURING: readonly string[] = ["config", "kubernetes", "rotation"] satisfies RolloutKind[];

/** A row of the table of actions. */
export type HeldAction = keyof typeof ACTIONS;

/** The overrides of a user's request. */
export type Overrides = { readonly [Name in keyof typeof OVERRIDES]?: boolean } & {
  readonly respectedPauses?: readonly string[];
};

/** The stored sources of one cluster's holds. */
export interface HoldState {
  readonly cluster?: Metadata | undefined;
  readonly maintenance?: ClusterMaintenanceSpec | undefined;
  readonly globalPause?: MaintenancePause | undefined;
  readonly rollouts?: RolloutHoldStatusSpec | undefined;
  readonly restore?: RestoreCheckSpec | undefined;
  readonly isRestoringEtcd?: boolean;
  /** The fault of the server that may keep a rebooted machine from joining again. */
  readonly joinFault?: Reason | undefined;
  /** A jump of the server's clock that is not confirmed. It ends no pause and opens no window. */
  readonly clockJumpMs?: number;
  readonly revert?: Revert;
  /** An urgent staged patch may run beside a staged upgrade of the versions. */
  readonly stops?: readonly {
    readonly upgrade: string;
    readonly reason: Reason;
    /** Absent in a stop that an older server has stored, which holds every configuration. */
    readonly change: StagedStopSpec_Change | undefined;
  }[];
}

/** The subject of an action. Without a machine, it is the whole cluster. */
interface Subject {
  readonly machine?: string | undefined;
  /** The machine's MachineSetNode. */
  readonly node?: Metadata | undefined;
  /** Without it, neither the pause nor the exemption of a single rollout applies. */
  readonly operation?: RolloutKind | undefined;
  readonly change?: HeldChange | undefined;
  readonly overrides?: Overrides | undefined;
  readonly nowMs?: number;
}

/** The time is required if a pause, and with it perhaps a window, applies to the action. */
type SubjectOf<A extends HeldAction> = "globalPause" extends (typeof ACTIONS)[A][number]
  ? [subject: Subject & { readonly nowMs: number }]
  : [subject?: Subject];

/** Why an action must wait. */
export interface Hold {
  readonly kind: HoldKind;
  readonly blocker: Reason;
  /** When disruptive changes may start again; `undefined` if the hold has no end time. */
  readonly untilMs: number | undefined;
  /** The delay before the caller should check again. */
  readonly retryAfterMs: number;
}

/** The maximum retry delay, because timers do not account for clock changes or host suspension. */
const LONGEST_RETRY_MS = 5 * 60_000;

/** The first hold of an action; `undefined` if the action may go ahead. */
export function findHold<A extends HeldAction>(
  state: HoldState,
  action: A,
  ...subject: SubjectOf<A>
): Hold | undefined {
  return listHolds(state, action, ...subject)[0];
}

/** All holds of an action. */
export function listHolds<A extends HeldAction>(
  state: HoldState,
  action: A,
  ...[subject = {}]: SubjectOf<A>
): Hold[] {
  const query: Query = { nowMs: 0, ...subject, action };
  const holds: Hold[] = [];
  for (const kind of ACTIONS[action]) {
    const found = EVALUATORS[kind](state, query);
    if (found === undefined || isOverridden(kind, query) || isExempt(kind, state, query)) continue;
    holds.push({ kind, ...found });
  }
  return holds;
}

/** Whether a hold is the pause of a cluster, or of all clusters. */
export function isPause(hold: Pick<Hold, "kind"> | undefined): boolean {
  return PAUSES.some((kind) => kind === hold?.kind);
}

/** `now` passes only the pauses that the user could see. These are the others, which still stop a request. */
export function listInactivePauses(state: HoldState, nowMs: number, machine?: string): string[] {
  const holds = listHolds(state, "request", { nowMs, machine });
  return PAUSES.filter((pause) => !holds.some(({ kind }) => kind === pause));
}

/** The failed machines on which an operation is undone in spite of a hold. */
export function listUndoing(state: HoldState, operation: RolloutKind): string[] {
  return listExemptions(state, undefined, operation).flatMap(({ machine, isUndo }) =>
    isUndo ? machine : []
  );
}

/** Whether the action `includeChange` can be held at all. */
export function mayHoldPatches({ stops = [], rollouts, revert }: HoldState): boolean {
  return stops.length > 0 || rollouts !== undefined || revert !== undefined;
}

type Query = Subject & { readonly action: HeldAction; readonly nowMs: number };
type Evaluation = Omit<Hold, "kind"> | undefined;

const EVALUATORS: Record<HoldKind, (state: HoldState, query: Query) => Evaluation> = {
  clusterLock: ({ cluster }) =>
    endless(
      hasAnnotation(cluster, ANNOTATION_CLUSTER_LOCKED) &&
        RolloutReason.ClusterLocked(findLockNote(cluster?.annotations[ANNOTATION_CLUSTER_LOCKED])),
    ),
  machineLock: (_state, { node }) =>
    endless(
      hasAnnotation(node, ANNOTATION_MACHINE_LOCKED) &&
        RolloutReason.MachineLocked(findLockNote(node?.annotations[ANNOTATION_MACHINE_LOCKED])),
    ),
  stateRestore: ({ restore, maintenance }, { machine = "" }) =>
    endless(findRestoreReason(restore, maintenance, machine)),
  etcdRestore: ({ isRestoringEtcd }) =>
    endless(isRestoringEtcd && BackupReason.EtcdRestoreInProgress()),
  pause: evaluateClusterPause,
  globalPause: (state, { nowMs }) =>
    evaluatePause(state.globalPause, RolloutReason.AllClustersPaused, state, nowMs),
  rolloutPause: evaluateRolloutPause,
  exemptionOfOtherChange: evaluateOtherPatches,
  joinFault: ({ joinFault }, query) => endless(needsRejoin(query) && joinFault),
  window: (state, query) =>
    evaluateWindows(state, query) ??
      (state.clockJumpMs
        ? evaluateWindows(state, { ...query, nowMs: query.nowMs - state.clockJumpMs })
        : undefined),
  stagedStop: ({ stops }, { change }) =>
    change && endless(stops?.find((stop) => isStagedChange(change, stop.change))?.reason),
  // The generator of configurations names no operation, and must not leave out the undo of a failure.
  gitRevert: (state, { machine, change }) =>
    state.revert && change && endless(
      !(patchesOf(change).length > 0 &&
        isExempt("gitRevert", state, { machine, operation: "config" })) &&
        findRevertReason(change, state.revert),
    ),
};

/** A drain, a removal and a defragmentation name no operation. Only some configurations reboot. */
function needsRejoin({ action, operation }: Query): boolean {
  return action === "start"
    ? operation === "talos"
    : action === "repair" || operation !== undefined;
}

function isOverridden(kind: HoldKind, { overrides = {} }: Query): boolean {
  if (overrides.respectedPauses?.includes(kind)) return false;
  return Object.entries<readonly HoldKind[]>(OVERRIDES)
    .some(([name, kinds]) => overrides[name as keyof Overrides] && kinds.includes(kind));
}

function endless(blocker: Reason | false | undefined): Evaluation {
  return blocker ? { blocker, untilMs: undefined, retryAfterMs: LONGEST_RETRY_MS } : undefined;
}

function hasAnnotation(metadata: Metadata | undefined, annotation: string): boolean {
  return metadata !== undefined && Object.hasOwn(metadata.annotations, annotation);
}

function isExempt(kind: HoldKind, state: HoldState, { machine, operation }: Subject): boolean {
  return listExemptions(state, machine, operation)
    .some(({ isUndo }) => passesHold(isUndo, kind));
}

/** Whether the undo of a failed change, or else a rollout with `now`, passes a kind of hold. */
export function passesHold(isUndo: boolean, kind: HoldKind): boolean {
  return EXEMPTIONS[isUndo ? "undo" : "now"].includes(kind);
}

/** Without a machine, those of all machines. */
function listExemptions(
  { rollouts }: HoldState,
  machine: string | undefined,
  operation: RolloutKind | undefined,
): RolloutHoldStatusSpec_Exemption[] {
  return (rollouts?.exemptions ?? [])
    .filter((each) => machine === undefined || each.machine === machine)
    .filter((each) =>
      operation === "config" ? CONFIGURING.includes(each.operation) : each.operation === operation
    );
}

/** A machine has one configuration, so the other waiting patches would pass the hold too. */
function evaluateOtherPatches(state: HoldState, { machine, change }: Query): Evaluation {
  const exemptions = listExemptions(state, machine, "config");
  const [first] = exemptions;
  const hasOthers = patchesOf(change).some((id) => !exemptions.some(({ patch }) => patch === id));
  return first &&
    endless(hasOthers && { code: first.code, severity: "blocked", message: first.message });
}

/** A paused patch is left out of the configuration. The status has no pause that has ended. */
function evaluateRolloutPause({ rollouts }: HoldState, { operation, change }: Query): Evaluation {
  const hasUnknownPatches = change?.kind === "config" && change.patches === undefined;
  const paused = rollouts?.paused.find((each) => {
    if (each.patch !== "") return hasUnknownPatches || patchesOf(change).includes(each.patch);
    // The step of a rotation is in every configuration, whichever operation applies it.
    const holdsConfigurations = each.operation === "config" || each.operation === "rotation";
    return holdsConfigurations
      ? CONFIGURING.includes(operation ?? "")
      : each.operation === operation;
  });
  return endless(
    paused?.pause && RolloutReason.RolloutPaused(paused.rollout, ...detailsOf(paused.pause)),
  );
}

function evaluateClusterPause(
  state: HoldState,
  { action, machine, nowMs }: Query,
): Evaluation {
  const pause = state.maintenance?.pause;
  const isExcepted = machine !== undefined && pause?.except.includes(machine);
  if (isExcepted && action !== "repair") return undefined;
  return evaluatePause(pause, RolloutReason.ClusterPaused, state, nowMs);
}

function evaluatePause(
  pause: MaintenancePause | undefined,
  reasonOf: (...details: PauseDetails) => Reason,
  { maintenance, clockJumpMs }: HoldState,
  systemMs: number,
): Evaluation {
  const nowMs = withoutJumpMs(systemMs, clockJumpMs);
  if (pause === undefined || nowMs >= endMsOf(pause)) return undefined;
  const [blocker, endMs] = [reasonOf(...detailsOf(pause)), endMsOf(pause)];
  if (endMs === Infinity) return endless(blocker);
  return {
    blocker,
    untilMs: maintenance ? firstOpenMs(maintenance, endMs) : endMs,
    retryAfterMs: Math.min(endMs - nowMs, LONGEST_RETRY_MS),
  };
}

function evaluateWindows({ maintenance }: HoldState, { action, nowMs }: Query): Evaluation {
  if (maintenance === undefined) return undefined;
  if (action === "repair" && maintenance.repair?.outsideWindows) return undefined;
  const untilMs = firstOpenMs(maintenance, nowMs);
  if (untilMs === nowMs) return undefined;
  if (untilMs === undefined) return endless(RolloutReason.OutsideMaintenanceWindow(undefined));
  return {
    blocker: RolloutReason.OutsideMaintenanceWindow(printTime(untilMs)),
    untilMs,
    retryAfterMs: Math.min(untilMs - nowMs, LONGEST_RETRY_MS),
  };
}
