// SPDX-License-Identifier: AGPL-3.0-or-later

/** In which state a machine is and why: a pure function of its statuses and of what waits for it. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { wordsOf } from "../../../base/words.ts";
import { type Resource, writtenMs } from "../../../cosi/resource.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  MachineStatusSpec_PowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { isStuck } from "../../../resources/explain/next_step.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
  LABEL_INVALID_STATE,
} from "../../../resources/labels.ts";
import type { MachineStatus } from "../../../resources/machine/machine_status.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";

/** What the state follows from. */
export interface StandingFacts {
  readonly status: Resource<typeof MachineStatus>;
  readonly member: Resource<typeof ClusterMachineStatus> | undefined;
  readonly upgrade: Resource<typeof MachineUpgrade> | undefined;
  readonly waits: readonly ControllerWaitSpec[];
  /** A machine set has asked for it. */
  readonly isWanted: boolean;
  /** It knocks and is not let in. */
  readonly isRefused: boolean;
  /** When it last connected or went away. */
  readonly linkMs: number;
  readonly nowMs: number;
}

/** Where a machine stands. */
export interface Standing {
  readonly state: MachineState;
  readonly stage: string;
  readonly reason: string;
  readonly sinceMs: number;
  /** When the state becomes another without any news. */
  readonly untilMs?: number;
}

/** The reason of a machine that is away, in the words of the controllers. */
export const NOT_CONNECTED = "the machine is not connected";
/** The same where it is expected back. */
export const REBOOTS = "the machine reboots";

/** Servers with much memory take ten minutes to boot. */
const PATIENCE_MS = 15 * 60_000;
/** A machine that ran is not ready for a moment whenever a service restarts. */
const RELAPSE_MS = 2 * 60_000;
const ENDS_IN_BOOT = new Set([
  Stage.INSTALLING,
  Stage.UPGRADING,
  Stage.REBOOTING,
  Stage.DESTROYING,
]);
/** Says what the status of the member says. */
const HEALTH_CONTROLLER = "cluster.ClusterMachineStatusController";
const APPLYING_CONTROLLER = "config.ClusterMachineConfigStatusController";

/** Judges a machine. */
export function standingOf(facts: StandingFacts): Standing {
  const { status: { spec }, member, waits, linkMs } = facts;
  const stage = stageOf(facts);
  const fault = findFault(facts);
  if (fault !== undefined) return { state: MachineState.NEEDS_YOU, stage, ...fault };
  if (!spec.connected) {
    const untilMs = linkMs + PATIENCE_MS;
    if (member !== undefined && ENDS_IN_BOOT.has(member.spec.stage) && facts.nowMs < untilMs) {
      const isLeaving = member.spec.stage === Stage.DESTROYING;
      return {
        state: MachineState.CHANGING,
        stage: isLeaving ? "leaving" : wordsOf(Stage[member.spec.stage]),
        reason: isLeaving ? "the machine is away while it leaves its cluster" : REBOOTS,
        sinceMs: linkMs,
        untilMs,
      };
    }
    const isOff = spec.powerState === Power.OFF || member?.spec.stage === Stage.SHUTTING_DOWN;
    const reason = isOff ? "the machine is switched off" : NOT_CONNECTED;
    return { state: MachineState.OFFLINE, stage, reason, sinceMs: linkMs };
  }
  if (member !== undefined) return { stage, ...memberStanding(member, facts) };
  if (!facts.isWanted && spec.cluster === "") {
    return { state: MachineState.FREE, stage, reason: spec.lastError, sinceMs: linkMs };
  }
  const reason = waits[0]?.reason ??
    `the machine ${facts.isWanted ? "joins" : "leaves"} its cluster`;
  return { state: MachineState.CHANGING, stage, reason, sinceMs: writtenMs(facts.status.metadata) };
}

function stageOf({ status: { spec }, member, upgrade }: StandingFacts): string {
  if (!spec.connected) return "disconnected";
  if (member === undefined) return spec.maintenance ? "maintenance" : "connected";
  const { stage, ready } = member.spec;
  if (stage === Stage.DESTROYING || stage === Stage.BEFORE_DESTROY) return "leaving";
  if (upgrade?.spec.standing === Upgrade.UPGRADING) return "upgrading";
  return stage === Stage.RUNNING && !ready ? "not ready" : wordsOf(Stage[stage]);
}

function findFault(
  { status, member, upgrade, waits, isRefused }: StandingFacts,
): Pick<Standing, "reason" | "sinceMs"> | undefined {
  const { connected, lastError } = status.spec;
  if (connected ? LABEL_INVALID_STATE in status.metadata.labels && !member : isRefused) {
    return {
      reason: lastError || "the machine and the server do not accept each other",
      sinceMs: writtenMs(status.metadata),
    };
  }
  if (member?.spec.lastConfigError) {
    return { reason: member.spec.lastConfigError, sinceMs: writtenMs(member.metadata) };
  }
  if (upgrade?.spec.standing === Upgrade.FAILED || upgrade?.spec.standing === Upgrade.UNFIT) {
    const { error, obstacle, status } = upgrade.spec;
    return { reason: error || obstacle || status, sinceMs: writtenMs(upgrade.metadata) };
  }
  // Calls to a machine that is away fail as a matter of course.
  const wait = waits.find((each) =>
    connected ? isStuck(each) : each.reason.includes("needs a person")
  );
  return wait && { reason: wait.reason, sinceMs: wait.since ? timestampMs(wait.since) : 0 };
}

function memberStanding(
  { metadata, spec }: Resource<typeof ClusterMachineStatus>,
  { upgrade, waits, nowMs }: StandingFacts,
): Omit<Standing, "stage"> {
  const sinceMs = writtenMs(metadata);
  const waiting = (waits.find(({ controller }) => controller === APPLYING_CONTROLLER) ??
    waits.find(({ controller }) => controller !== HEALTH_CONTROLLER))?.reason;
  const changing = (reason: string) => ({ state: MachineState.CHANGING, reason, sinceMs });
  // Removals and upgrades know themselves when they are overdue.
  if (spec.stage === Stage.DESTROYING || spec.stage === Stage.BEFORE_DESTROY) {
    return changing(waiting ?? "the machine leaves its cluster");
  }
  if (upgrade?.spec.standing === Upgrade.UPGRADING) {
    return changing(upgrade.spec.obstacle || upgrade.spec.status || "the machine is upgraded");
  }
  if (spec.ready) {
    if (!spec.configUpToDate) {
      return changing(waiting ?? "the machine is about to get a new configuration");
    }
    if (upgrade?.spec.standing === Upgrade.DUE) {
      return changing("the machine waits for its turn to be upgraded");
    }
    return { state: MachineState.RUNNING, reason: "", sinceMs };
  }
  const reason = (spec.stage === Stage.CONFIGURING ? waiting : undefined) ??
    metadata.annotations[ANNOTATION_NOT_READY_REASON] ?? "the machine is not ready";
  const hasRun = spec.stage === Stage.RUNNING && ANNOTATION_WAS_READY in metadata.annotations;
  const untilMs = sinceMs + (hasRun ? RELAPSE_MS : PATIENCE_MS);
  return nowMs < untilMs
    ? { ...changing(reason), untilMs }
    : { state: MachineState.NEEDS_YOU, reason, sinceMs };
}
