// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives the state of a machine from its statuses and waits, for the CLI and the web UI. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { parseSeverity, type Reason, SEVERITIES } from "../../lib/base/reason.ts";
import { distinctMessages, wordsOf } from "../../lib/base/words.ts";
import { EngineReason } from "../../lib/cosi/reasons.ts";
import { type Resource, writtenMs } from "../../lib/cosi/resource.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import type { ControllerWaitSpec } from "../../proto/gen/batuta/engine_pb.ts";
import {
  MachineUpgradeSpec_Standing as Upgrade,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineState } from "../../proto/gen/batuta/view_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  MachineStatusSpec_PowerState as Power,
} from "../../proto/gen/omni/specs_pb.ts";
import type { ClusterMachineStatus } from "../cluster/cluster_machine.ts";
import {
  ANNOTATION_NOT_READY_CODE,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
  LABEL_CONNECTED,
  LABEL_INVALID_STATE,
} from "../labels.ts";
import { storedReason } from "../reasons/catalogue.ts";
import { ConfigReason } from "../reasons/config.ts";
import { DisruptionReason } from "../reasons/disruption.ts";
import { MachineReason } from "../reasons/machine.ts";
import { RemovalReason } from "../reasons/removal.ts";
import type { MachineStatus } from "./machine.ts";
import type { MachineUpgrade } from "./machine_upgrade.ts";

type Member = Resource<typeof ClusterMachineStatus>;

/** The statuses that decide the stage of a machine. */
export interface StageFacts {
  readonly status?: Resource<typeof MachineStatus> | undefined;
  readonly member?: Member | undefined;
  readonly upgrade?: Resource<typeof MachineUpgrade> | undefined;
}

/** What is done to a member, which Talos does not report. */
export interface Activity {
  /** The step of a configuration change or of a requested reboot. */
  readonly work?: "draining" | "rebooting" | "applying" | "verifying" | undefined;
  /** Nothing is done to the machine before it gets a slot of the disruption budget. */
  readonly waitsForBudget?: boolean;
  readonly cordon?: "cordoned" | "drain pending" | "draining" | "drained" | undefined;
}

/** Everything that decides the state of a machine. */
export interface MachineStateFacts extends StageFacts {
  readonly status: Resource<typeof MachineStatus>;
  /** The controller waits on the machine's own resources. */
  readonly waits: readonly ControllerWaitSpec[];
  /** The reason of its MachineDiagnosis. */
  readonly diagnosis?: Reason | undefined;
  readonly activity?: Activity | undefined;
  /** Who has taken the member out of service, and why. */
  readonly outOfService?: { readonly cause: Reason; readonly sinceMs: number } | undefined;
  /** A machine set has requested the machine. */
  readonly isRequested: boolean;
  /** The server refuses the machine's join requests. */
  readonly isRefused: boolean;
  /** When the machine last connected or disconnected. */
  readonly linkMs: number;
  readonly nowMs: number;
}

/** The state of a machine and its cause. */
export interface MachineCondition {
  readonly state: MachineState;
  /** As {@linkcode stageOf}, with the {@linkcode Activity} of a member in place of `ready`. */
  readonly stage: string;
  /** Absent for a machine that is unused, or ready without a queued change. */
  readonly cause: Reason | undefined;
  readonly sinceMs: number;
  /** When a timeout changes the state. */
  readonly untilMs?: number;
  /** The cause is the machine's diagnosis, which replaces the conditions that Talos reports. */
  readonly isDiagnosed?: boolean;
  /** A member that has been ready is not ready, or a member is lost, outside a planned change. */
  readonly isDown?: boolean;
}

/** Servers with much memory take ten minutes to boot. */
export const BOOT_TIMEOUT_MS = 15 * 60_000;
/** A running machine is briefly not ready whenever a service restarts. */
const NOT_READY_GRACE_MS = 2 * 60_000;
/** Once Talos answers, a machine that has worked before starts its services within this time. */
const START_GRACE_MS = 5 * 60_000;
/** How long a machine that reports its boot may take to count as connected. */
const CONNECT_GRACE_MS = 10_000;
const ENDS_IN_REBOOT = new Set([
  Stage.INSTALLING,
  Stage.UPGRADING,
  Stage.REBOOTING,
  Stage.DESTROYING,
]);
/** This controller's waits only repeat the information in the ClusterMachineStatus. */
export const HEALTH_CONTROLLER = "cluster.ClusterMachineStatusController";
const APPLYING_CONTROLLER = "config.ClusterMachineConfigStatusController";

const WORK = {
  draining: "being drained",
  rebooting: "about to reboot",
  applying: "getting a new configuration",
  verifying: "waiting for the health gate",
} as const;

/** Converts a ControllerWait from the API to a reason. */
export function reasonOfWait({ code, severity, reason, subjects }: ControllerWaitSpec): Reason {
  return {
    code,
    severity: parseSeverity(severity),
    message: reason,
    ...subjects.length > 0 && { subjects },
  };
}

/** Whether a wait is worth showing. The controller engine's bookkeeping waits are not. */
export function isInformative({ state, code }: ControllerWaitSpec): boolean {
  return state !== "declined" && state !== "acting" &&
    code !== EngineReason.WaitingForFinalizers.code;
}

/** The word that the CLI and the web UI show for a machine, such as `ready` or `maintenance`. */
export function stageOf({ status, member, upgrade }: StageFacts): string {
  const isConnected = status?.spec.connected ?? LABEL_CONNECTED in (member?.metadata.labels ?? {});
  if (!isConnected) return "disconnected";
  if (member === undefined) return status?.spec.maintenance ? "maintenance" : "unknown";
  const { stage, ready } = member.spec;
  if (upgrade?.spec.standing === Upgrade.UPGRADING && !isLeaving(member)) return "upgrading";
  if (stage !== Stage.RUNNING) return wordsOf(Stage[stage]);
  return ready ? "ready" : "not ready";
}

/** Whether a cluster machine is connected, running and ready. */
export function isReady({ metadata, spec }: Member): boolean {
  return LABEL_CONNECTED in metadata.labels && spec.stage === Stage.RUNNING && spec.ready;
}

/** The errors in the machine's status. */
export function reasonsOfMember({ metadata, spec }: Member): string[] {
  return distinctMessages([
    spec.lastConfigError,
    metadata.annotations[ANNOTATION_NOT_READY_REASON],
  ]);
}

/** Derives the state of a machine. */
export function conditionOf(given: MachineStateFacts): MachineCondition {
  const facts = { ...given, upgrade: withoutQueued(given) };
  const { status: { metadata, spec }, member, linkMs, isRequested, activity } = facts;
  const reported = stageOf(facts);
  const stage = reported === "ready" ? activity?.work ?? activity?.cordon ?? reported : reported;
  const waits = facts.waits.filter(isInformative);
  const fault = findFault({ ...facts, waits });
  if (fault !== undefined) return { state: MachineState.NEEDS_YOU, stage, ...fault };
  if (facts.outOfService) {
    const { cause, sinceMs } = facts.outOfService;
    const away = spec.connected ? undefined : disconnected(facts);
    const message = [cause.message, away?.cause?.message].filter(Boolean).join("; ");
    const untilMs = away?.untilMs ?? Infinity;
    return { state: MachineState.CHANGING, stage, cause: { ...cause, message }, sinceMs, untilMs };
  }
  if (!spec.connected) return { stage, ...disconnected({ ...facts, waits }) };
  if (member !== undefined) return { stage, ...memberCondition(member, { ...facts, waits }) };
  if (!isRequested && spec.cluster === "") {
    const cause = spec.lastError ? MachineReason.TalosAPIUnreachable(spec.lastError) : undefined;
    return { state: MachineState.FREE, stage, cause, sinceMs: linkMs };
  }
  const cause = mostUrgent(waits) ??
    MachineReason.MachineInTransition(`${isRequested ? "joining" : "leaving"} its cluster`);
  return { state: MachineState.CHANGING, stage, cause, sinceMs: writtenMs(metadata) };
}

/** An upgrade has its first step already while it waits for the disruption budget. */
function withoutQueued({ upgrade, activity }: MachineStateFacts): StageFacts["upgrade"] {
  const isQueued = activity?.waitsForBudget && upgrade?.spec.standing === Upgrade.UPGRADING &&
    upgrade.spec.step === UpgradeStep.DRAIN;
  return isQueued ? { ...upgrade, spec: { ...upgrade.spec, standing: Upgrade.DUE } } : upgrade;
}

/** Whether Talos reports a machine at this stage as ready. */
export function isServing(stage: string): boolean {
  return ["ready", "applying", "verifying", "draining", "drained", "drain pending", "cordoned"]
    .includes(stage);
}

function isLeaving({ spec: { stage } }: Member): boolean {
  return stage === Stage.DESTROYING || stage === Stage.BEFORE_DESTROY;
}

function mostUrgent(waits: readonly ControllerWaitSpec[]): Reason | undefined {
  const rank = ({ severity, controller }: ControllerWaitSpec): number =>
    2 * SEVERITIES.indexOf(parseSeverity(severity)) + Number(controller === APPLYING_CONTROLLER);
  // Calls fail during every planned reboot. If they keep failing, the wait gets another code.
  const [first] = waits.filter(({ code }) => code !== EngineReason.TargetUnreachable.code).sort((
    a,
    b,
  ) => rank(b) - rank(a));
  return first && reasonOfWait(first);
}

function disconnected(
  { status, member, upgrade, waits, linkMs, nowMs }: MachineStateFacts,
): Omit<MachineCondition, "stage"> {
  // The first event of the new boot can arrive before the machine counts as connected.
  const isBooting = member?.spec.stage === Stage.BOOTING;
  const untilMs = isBooting && upgrade?.spec.step !== UpgradeStep.RETURN
    ? writtenMs(member.metadata) + CONNECT_GRACE_MS
    : linkMs + BOOT_TIMEOUT_MS;
  // A member has the stage "destroying" for its whole removal, but reboots only for its reset.
  const stuck = waits.find(({ code }) => code === RemovalReason.RemovalBlocked.code);
  const isUnreset = member?.spec.isRemoved &&
    (stuck || member.spec.removalStep < RemovalStep.RESET);
  const isRebooting = member && (ENDS_IN_REBOOT.has(member.spec.stage) || isBooting) && !isUnreset;
  if (isRebooting && nowMs < untilMs) {
    const cause = isLeaving(member)
      ? MachineReason.MachineInTransition("leaving its cluster")
      : MachineReason.MachineRebooting();
    return { state: MachineState.CHANGING, cause, sinceMs: linkMs, untilMs };
  }
  const isOff = status.spec.powerState === Power.OFF || member?.spec.stage === Stage.SHUTTING_DOWN;
  const absence = isOff ? MachineReason.MachinePoweredOff() : MachineReason.MachineDisconnected();
  return {
    state: MachineState.OFFLINE,
    cause: stuck && !isOff ? reasonOfWait(stuck) : absence,
    sinceMs: linkMs,
    isDown: status.spec.cluster !== "",
  };
}

function findFault(
  { status, member, upgrade, waits, isRefused }: MachineStateFacts,
): Pick<MachineCondition, "cause" | "sinceMs"> | undefined {
  const { connected, lastError } = status.spec;
  if (connected ? LABEL_INVALID_STATE in status.metadata.labels && !member : isRefused) {
    const cause = MachineReason.MachineCredentialsMismatch(lastError);
    return { cause, sinceMs: writtenMs(status.metadata) };
  }
  // Calls to a disconnected machine are expected to fail.
  const wait = waits.find(({ severity, state }) =>
    severity === "actionRequired" && (connected || state !== "failing")
  );
  if (wait !== undefined) {
    return { cause: reasonOfWait(wait), sinceMs: wait.since ? timestampMs(wait.since) : 0 };
  }
  if (member?.spec.lastConfigError) {
    const cause = ConfigReason.InvalidConfig(member.spec.lastConfigError);
    return { cause, sinceMs: writtenMs(member.metadata) };
  }
  if (upgrade?.spec.standing !== Upgrade.FAILED && upgrade?.spec.standing !== Upgrade.UNFIT) {
    return undefined;
  }
  const { error, obstacle, status: step } = upgrade.spec;
  const cause = MachineReason.MachineNotUpgraded(error || obstacle || step);
  return { cause, sinceMs: writtenMs(upgrade.metadata) };
}

/** The Talos API is down for a moment at every boot, so the error matters only after a timeout. */
function withoutDialError(cause: Reason): Reason {
  if (cause.code !== MachineReason.TalosAPIUnreachable.code) return cause;
  return { ...cause, message: "waiting for the machine's Talos API" };
}

function memberCondition(
  member: Member,
  { upgrade, waits, diagnosis, activity, linkMs, nowMs }: MachineStateFacts,
): Omit<MachineCondition, "stage"> {
  const { metadata: { annotations }, spec } = member;
  const sinceMs = writtenMs(member.metadata);
  const waiting = mostUrgent(waits.filter(({ controller }) => controller !== HEALTH_CONTROLLER));
  const changing = (cause: Reason) => ({ state: MachineState.CHANGING, cause, sinceMs });
  // Removals and upgrades have their own timeouts.
  if (isLeaving(member)) {
    return changing(waiting ?? MachineReason.MachineInTransition("leaving its cluster"));
  }
  if (upgrade?.spec.standing === Upgrade.UPGRADING) {
    return changing(waiting ?? MachineReason.MachineInTransition("upgrading"));
  }
  if (spec.ready) {
    if (activity?.work) {
      return changing(waiting ?? MachineReason.MachineInTransition(WORK[activity.work]));
    }
    // A machine that waits for its turn runs as before.
    const queued = !spec.configUpToDate
      ? "a new configuration"
      : upgrade?.spec.standing === Upgrade.DUE && "a Talos upgrade";
    const cause = queued
      ? waiting ?? MachineReason.ChangePending(queued)
      : activity?.cordon === "drained"
      ? DisruptionReason.MachineDrained()
      : undefined;
    return { state: MachineState.RUNNING, cause, sinceMs };
  }
  const { [ANNOTATION_NOT_READY_CODE]: code, [ANNOTATION_NOT_READY_REASON]: text = "" } =
    annotations;
  const isDiagnosed = diagnosis !== undefined && code === MachineReason.MachineNotReady.code;
  const reported = code === undefined
    ? MachineReason.MachineNotReady(text)
    : storedReason(code, text);
  const cause = (spec.stage === Stage.CONFIGURING ? waiting : undefined) ??
    (isDiagnosed ? diagnosis : reported);
  const wasReady = ANNOTATION_WAS_READY in annotations;
  const hasRun = spec.stage === Stage.RUNNING && wasReady;
  const isRestart = isDiagnosed && wasReady && !activity?.work;
  const graceMs = hasRun ? NOT_READY_GRACE_MS : isRestart ? START_GRACE_MS : BOOT_TIMEOUT_MS;
  // Each new error rewrites the status, so a failure whose text keeps changing counts from its start.
  const start = wasReady && !activity?.work && (spec.silentSince ?? spec.unreadySince);
  const startGraceMs = hasRun && !spec.silentSince ? START_GRACE_MS : graceMs;
  const untilMs = Math.min(
    sinceMs + graceMs,
    start ? Math.max(timestampMs(start), linkMs) + startGraceMs : Infinity,
  );
  const needsYou = { state: MachineState.NEEDS_YOU, sinceMs, isDiagnosed, isDown: hasRun };
  if (isDiagnosed && cause.severity === "actionRequired") return { ...needsYou, cause };
  const isClockSetBack = sinceMs > nowMs + graceMs;
  if (nowMs >= untilMs || isClockSetBack) {
    return { ...needsYou, cause: MachineReason.MachineUnhealthy(cause.message) };
  }
  // The tunnel of a machine that has shut down counts as connected for a while.
  const isDown = hasRun && spec.configUpToDate || wasReady && spec.stage === Stage.SHUTTING_DOWN;
  return { ...changing(withoutDialError(cause)), untilMs, isDiagnosed, isDown };
}
