// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans a requested reboot: when it holds its rollout slot, and its steps after the drain. @module */

import { create } from "@bufbuild/protobuf";
import { countedMs } from "../../../lib/base/listening.ts";
import { mustGiveWay } from "./held_operation.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
  RequestedRebootSchema,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { SlotWait } from "../../../proto/gen/batuta/rollout_pb.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { asGuarded, findRefusal } from "../../safety/guards/guards.ts";
import type { PendingOperation } from "../../safety/guards/pending_operations.ts";
import { CALL_RETRY_MS, type Move, type Situation } from "./procedure_facts.ts";
import { CALL_IGNORED_MS, LOST_MS, YIELD_MS } from "../../safety/timers.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { HEALTH_POLL_MS } from "../gate/gate.ts";

const { MachineLocked, WaitingForRolloutSlot } = RolloutReason;
/** The waits of a change that a returned slot may end. */
const CHANGE_WAITS = [SlotWait.TURN, SlotWait.RECOVERY];
const STALLED_DRAINS = [DrainWait.HELD, DrainWait.BLOCKED, DrainWait.TIMED_OUT];

/** A returned slot is not used again, because the set may be assigning it to another machine. */
export function decideRebootSlot(situation: Situation): RebootSlot {
  const { id, record, operations, slots } = situation;
  const reboot = operations.find(({ purpose }) => purpose === Purpose.REBOOT);
  if (reboot === undefined) return RebootSlot.UNSPECIFIED;
  if (mustReturn(reboot, situation)) return RebootSlot.RETURNED;
  if (!slots?.spec.reboots.includes(id)) return RebootSlot.REQUESTED;
  const isOwn = [RebootSlot.REQUESTED, RebootSlot.HELD].includes(record.rebootSlot);
  return isOwn ? RebootSlot.HELD : RebootSlot.RETURNED;
}

function mustReturn(
  { operationId, isSent }: PendingOperation,
  situation: Situation,
): boolean {
  const { record, holds, slots, evidence, nowMs } = situation;
  const { step, reboot, drainWait } = record;
  const elapsedMs = nowMs - instantMs(record.since);
  if (isSent && step === Step.READY) {
    return isRebootOverdue(situation) || holds.lock?.code === MachineLocked.code;
  }
  if (holds.lock || step === Step.QUEUED && findRefusal(asGuarded(record), holds)) return true;
  // The call may have succeeded although its response was lost.
  const mayBeSent = step === Step.READY && reboot?.ticket === operationId;
  const isOwnDrain = record.purpose === Purpose.REBOOT;
  if (isOwnDrain && mustGiveWay(situation) && (!mayBeSent || elapsedMs > CALL_IGNORED_MS)) {
    return true;
  }
  const mayYield = record.rebootSlot === RebootSlot.HELD && record.purpose === Purpose.REBOOT &&
    !record.isBroken;
  if (!mayYield || !CHANGE_WAITS.includes(slots?.spec.wait ?? SlotWait.NONE)) return false;
  if (mayBeSent) return elapsedMs > LOST_MS;
  const isStalled = step === Step.QUEUED || evidence?.live === undefined ||
    STALLED_DRAINS.includes(drainWait);
  return isStalled && elapsedMs >= YIELD_MS;
}

function isRebootOverdue(situation: Situation): boolean {
  const { reboot, since, rebootSlot } = situation.record;
  const wasGivenUp = rebootSlot === RebootSlot.RETURNED;
  return countedMs(situation, instantMs(reboot?.sent ?? since), wasGivenUp) > LOST_MS;
}

/** Carries out a requested reboot. Its boot is stored first, so a later boot gets no second call. */
export function planReboot(situation: Situation): Move {
  const { record, operations, boot, upgrade, verdict } = situation;
  const { operationId } = operations.find(({ purpose }) => purpose === Purpose.REBOOT) ?? {};
  if (operationId === undefined) return {};
  const { RebootInProgress, RebootStalled } = DisruptionReason;
  const isReachable = situation.evidence?.live !== undefined;
  const progress = record.reboot?.ticket === operationId ? record.reboot : undefined;
  if (progress === undefined || progress.boot === boot && progress.sent === undefined) {
    if (record.purpose === Purpose.UPGRADE && upgrade?.spec.step !== UpgradeStep.RECOVER) {
      return { waiting: RebootInProgress("the Talos upgrade of the machine goes first") };
    }
    if (record.rebootSlot !== RebootSlot.HELD) {
      return { waiting: WaitingForRolloutSlot() };
    }
    if (!isReachable) return { waiting: RebootInProgress("the machine is unreachable") };
    const waiting = RebootInProgress("requesting a reboot");
    if (progress === undefined) {
      if (situation.baselineWait !== undefined) return { waiting: situation.baselineWait };
      const tolerated = [...situation.failing ?? []];
      const changes = {
        reboot: create(RequestedRebootSchema, {
          ticket: operationId,
          boot,
          tolerated,
          baseline: situation.baseline,
        }),
      };
      return { changes, waiting, retryAfterMs: 0 };
    }
    return {
      call: "reboot",
      waiting: record.blocker ? storedReason(record.blockerCode, record.blocker) : waiting,
      retryAfterMs: CALL_RETRY_MS,
    };
  }
  if (progress.boot === boot && situation.evidence !== undefined && !isReachable) {
    // Some machines keep their WireGuard key, so going down is the only sign of their reboot.
    const waiting = RebootInProgress("the machine is rebooting");
    return { changes: { reboot: { ...progress, boot: "" } }, waiting, retryAfterMs: 0 };
  }
  // A machine that still waits for its first configuration has no health gate to pass.
  const isUnconfigured = progress.boot !== boot &&
    !situation.config?.spec.clusterMachineConfigSha256 &&
    situation.evidence?.live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (verdict?.isPassed || isUnconfigured) return { call: "deleteRequest", retryAfterMs: 0 };
  const finding = verdict?.reason ?? "the machine is rebooting";
  const isStalled = isRebootOverdue(situation);
  const changes = { reboot: { ...progress, isStalled } };
  return isStalled
    ? { changes, waiting: RebootStalled(finding) }
    : { changes, waiting: RebootInProgress(finding), retryAfterMs: HEALTH_POLL_MS };
}
