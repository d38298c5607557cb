// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The only evaluation of holds: locks, restores, pauses, maintenance windows and the stops of staged
 * upgrades. A caller names its action, and {@linkcode ACTIONS} says which holds apply to it.
 *
 * A new kind of hold is an entry of {@linkcode EVALUATORS}, with its source in
 * `controllers/shared/holds.ts`. A new way past a hold is a row of {@linkcode OVERRIDES}.
 *
 * @module
 */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../lib/base/reason.ts";
import { nextCronMs } from "../../lib/lang/cron.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type { RestoreCheckSpec } from "../../proto/gen/batuta/durability_pb.ts";
import type {
  ClusterMaintenanceSpec,
  MaintenanceWindow,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { RolloutReason } from "../reasons/rollout.ts";
import { BackupReason } from "../reasons/backup.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { StagedStopSpec_Change } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_MACHINE_LOCKED } from "../labels.ts";

/** The cause of a hold. */
export type HoldKind =
  | "clusterLock"
  | "machineLock"
  | "stateRestore"
  | "etcdRestore"
  | "pause"
  | "window"
  | "stagedStop";

const LOCKS = ["clusterLock", "machineLock"] as const;

/** The holds that apply to each action, in the order in which they are reported. */
const ACTIONS = {
  /** An upgrade or a CA rotation of a cluster begins, or takes its next step. */
  startOperation: ["clusterLock", "etcdRestore", "pause", "window", "stagedStop"],
  /** A machine gets a rollout slot. An etcd restore may need its change. */
  start: [...LOCKS, "stateRestore", "pause", "window", "stagedStop"],
  /** A call under a slot, or one that needs none. Half a change is worse than one that outlasts its window. */
  continue: [...LOCKS, "stateRestore", "pause"],
  /** A drain, reboot or wipe. The table of guards waives some of these for a broken machine. */
  disrupt: [...LOCKS, "stateRestore", "pause", "etcdRestore", "window"],
  /** The same by auto-repair. A pause has no exceptions for it, and its rule can waive the window. */
  repair: [...LOCKS, "stateRestore", "pause", "etcdRestore", "window"],
  /** An automatic rollback or revert. */
  undo: [...LOCKS, "pause"],
  /** A user's drain, reboot, shutdown or removal of a machine is admitted. */
  request: ["pause", "window"],
  /** A change enters the configuration that a machine gets next. */
  includeChange: ["stagedStop"],
  /** A write to the Kubernetes API, which disrupts no machine. */
  writeKubernetes: ["clusterLock", "pause"],
  /** The pod restarts without which Service routing stays frozen in a CA rotation. */
  finishRotation: ["stateRestore", "clusterLock"],
  /** A machine set gains or loses a member. */
  allocate: ["clusterLock", "etcdRestore", "stateRestore"],
  /** Any change at all, also an installation or a request to a provider. */
  modify: LOCKS,
  /** A decision that relies on the stored state of a machine. */
  trustState: ["stateRestore"],
} as const satisfies Record<string, readonly HoldKind[]>;

/** The holds that a user's request can pass. */
const OVERRIDES = {
  now: ["pause", "window"],
  overridesLock: LOCKS,
} as const satisfies Record<string, readonly HoldKind[]>;

/** A row of the table of actions. */
export type HeldAction = keyof typeof ACTIONS;

/** The overrides of a user's request. */
export type Overrides = { readonly [Name in keyof typeof OVERRIDES]?: boolean };

/** The stored sources of one cluster's holds. */
export interface HoldState {
  readonly cluster?: Metadata | undefined;
  readonly maintenance?: ClusterMaintenanceSpec | undefined;
  readonly restore?: RestoreCheckSpec | undefined;
  readonly isRestoringEtcd?: boolean;
  /** At most one staged upgrade changes a cluster. */
  readonly stop?: {
    readonly reason: Reason;
    /** Absent in a stop that an older server has stored, which holds every configuration. */
    readonly change: StagedStopSpec_Change | undefined;
  } | undefined;
}

/** The change that an action brings to a machine. */
export type HeldChange =
  | { readonly kind: "talos" | "kubernetes"; readonly version: string }
  | { readonly kind: "patch"; readonly id: string }
  | {
    readonly kind: "config";
    /** The IDs of the patches that change; `undefined` if they are not known. */
    readonly patches: readonly string[] | undefined;
    readonly machineSet: string | undefined;
    /** When the machine last got a configuration. */
    readonly lastChangeMs: number;
  };

/** The subject of an action. Without a machine, it is the whole cluster. */
interface Subject {
  readonly machine?: string | undefined;
  /** The machine's MachineSetNode. */
  readonly node?: Metadata | undefined;
  readonly change?: HeldChange | undefined;
  readonly overrides?: Overrides | undefined;
  readonly nowMs?: number;
}

/** The time is required if a pause, and with it perhaps a window, applies to the action. */
type SubjectOf<A extends HeldAction> = "pause" extends (typeof ACTIONS)[A][number]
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
    if (found !== undefined && !isOverridden(kind, query)) holds.push({ kind, ...found });
  }
  return holds;
}

type Query = Subject & { readonly action: HeldAction; readonly nowMs: number };
type Evaluation = Omit<Hold, "kind"> | undefined;

const EVALUATORS: Record<HoldKind, (state: HoldState, query: Query) => Evaluation> = {
  clusterLock: ({ cluster }) =>
    endless(hasAnnotation(cluster, ANNOTATION_CLUSTER_LOCKED) && RolloutReason.ClusterLocked()),
  machineLock: (_state, { node }) =>
    endless(hasAnnotation(node, ANNOTATION_MACHINE_LOCKED) && RolloutReason.MachineLocked()),
  stateRestore: ({ restore, maintenance }, { machine = "" }) =>
    endless(findRestoreReason(restore, maintenance, machine)),
  etcdRestore: ({ isRestoringEtcd }) =>
    endless(isRestoringEtcd && BackupReason.EtcdRestoreInProgress()),
  pause: evaluatePause,
  window: evaluateWindows,
  stagedStop: ({ stop }, { change }) =>
    stop && change && endless(isStagedChange(change, stop.change) && stop.reason),
};

function isOverridden(kind: HoldKind, { overrides = {} }: Query): boolean {
  return Object.entries<readonly HoldKind[]>(OVERRIDES)
    .some(([name, kinds]) => overrides[name as keyof Overrides] && kinds.includes(kind));
}

function endless(blocker: Reason | false | undefined): Evaluation {
  return blocker ? { blocker, untilMs: undefined, retryAfterMs: LONGEST_RETRY_MS } : undefined;
}

function hasAnnotation(metadata: Metadata | undefined, annotation: string): boolean {
  return metadata !== undefined && Object.hasOwn(metadata.annotations, annotation);
}

function evaluatePause({ maintenance }: HoldState, { action, machine, nowMs }: Query): Evaluation {
  if (maintenance?.pause === undefined) return undefined;
  const { until, reason, except } = maintenance.pause;
  const isExcepted = machine !== undefined && except.includes(machine);
  if (isExcepted && action !== "repair") return undefined;
  if (until === undefined) return endless(RolloutReason.ClusterPaused(undefined, reason));
  const endMs = timestampMs(until);
  if (nowMs >= endMs) return undefined;
  return {
    blocker: RolloutReason.ClusterPaused(printTime(endMs), reason),
    untilMs: firstOpenMs(maintenance, endMs),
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

/** Whether a change is, or may contain, the one that a staged upgrade has written. */
function isStagedChange(change: HeldChange, staged: StagedStopSpec_Change | undefined): boolean {
  if (staged === undefined) return change.kind === "config";
  switch (change.kind) {
    case "talos":
      return change.version === staged.talosVersion;
    case "kubernetes":
      return change.version === staged.kubernetesVersion;
    case "patch":
      return change.id === staged.patch;
    case "config": {
      if (staged.patch !== "" && change.patches) return change.patches.includes(staged.patch);
      const isTarget = staged.machineSet === "" || staged.machineSet === change.machineSet;
      return isTarget && change.lastChangeMs < staged.writtenMs;
    }
  }
}

/**
 * After a state restore, blocks even a change that has started: until the machine has been read, and
 * until the pause of the restore has ended. That pause has no end time and no exceptions.
 */
function findRestoreReason(
  check: RestoreCheckSpec | undefined,
  maintenance: ClusterMaintenanceSpec | undefined,
  machine: string,
): Reason | undefined {
  if (check === undefined) return undefined;
  if (check.pending.includes(machine)) return RolloutReason.WaitingForRestoreCheck();
  // The quorum and the workers' routes cannot be judged without that control plane.
  if (check.hasUnlistedEtcdMember) {
    return BackupReason.MembersNotReadopted(check.cluster, check.unlisted);
  }
  if (check.isResumed) {
    const isEtcdMissing = check.etcdMembers?.isListed === false;
    return isEtcdMissing ? BackupReason.EtcdNotFoundAfterRestore(check.cluster) : undefined;
  }
  const { pause } = maintenance ?? {};
  if (pause === undefined || pause.until !== undefined || pause.except.includes(machine)) {
    return undefined;
  }
  return RolloutReason.ClusterPaused(undefined, pause.reason);
}

/** The occurrence of a maintenance window that contains `nowMs`, or else its next occurrence. */
export function findOpening(
  { cron, duration, timeZone }: MaintenanceWindow,
  nowMs: number,
): { readonly fromMs: number; readonly toMs: number } | undefined {
  const lengthMs = (parseDuration(duration) ?? 0) * 1000;
  const fromMs = nextCronMs(cron, timeZone.trim() || "UTC", nowMs - lengthMs);
  return fromMs === undefined ? undefined : { fromMs, toMs: fromMs + lengthMs };
}

/** Formats a time in UTC, to the second. */
export function printTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/** The last two results, for now and for the end of a pause: the scheduler asks for every machine. */
const OPENINGS = new WeakMap<
  MaintenanceWindow[],
  { fromMs: number; openMs: number | undefined }[]
>();

function firstOpenMs(
  { windows, openUntil }: ClusterMaintenanceSpec,
  fromMs: number,
): number | undefined {
  if (windows.length === 0) return fromMs;
  if (openUntil !== undefined && fromMs < timestampMs(openUntil)) return fromMs;
  const known = OPENINGS.get(windows) ?? [];
  const cached = known.find((each) => each.fromMs === fromMs);
  if (cached !== undefined) return cached.openMs;
  const starts = windows.flatMap((window) => findOpening(window, fromMs)?.fromMs ?? []);
  const openMs = starts.length === 0 ? undefined : Math.max(fromMs, Math.min(...starts));
  OPENINGS.set(windows, [...known.slice(-1), { fromMs, openMs }]);
  return openMs;
}
