// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps of a machine that has its slot: drain, install, reboot, come back.
 *
 * The drain comes before the installation, so that an upgrade which is given up until then leaves the
 * disk as it was. From the installation on the machine goes through to its next boot, and gets another
 * target by another upgrade.
 *
 * @module
 */

import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Standing as Standing,
  MachineUpgradeSpec_Step as Step,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { isWell } from "../config/return_plan.ts";
import { isLocked } from "../rollout/turn.ts";
import { identify, type Image, imageName, isSameImage, type Seen, shows } from "./system_image.ts";
import {
  calling,
  CONVALESCENCE_MS,
  elapsedMs,
  goTo,
  isUp,
  LOOK_AGAIN_MS,
  type Move,
  type UpgradeCall,
  type UpgradeFacts,
} from "./upgrade_facts.ts";
/** A machine that still runs so long after it agreed to reboot is told again, in ms. */
const REBOOT_MS = 5 * 60_000;
/** A machine that is away or not ready for so long needs a user, in ms. */
const LOST_MS = 15 * 60_000;
/** A locked machine, and a node that cannot be opened, are waited for so long, in ms. */
const SKIPPED_MS = 2 * 60_000;

const WAYS_OUT =
  'undo the change, or have it tried again with "batuta ctl cluster upgrade --retry"';

/** The failure of a machine that runs something else than it was given. */
export function wentBack(running: Image, target: Image): string {
  return `the machine went back to ${imageName(running, target)} instead of running ${
    imageName(target, running)
  }: ${WAYS_OUT}`;
}

/** The failure of an installation. */
export function notInstalled(words: string): string {
  return `the system was not installed (${words}): ${WAYS_OUT}`;
}

/** Decides about a machine whose upgrade has begun. */
export function underWay(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  const move = stepOf(record, facts);
  const standing = record.installed === undefined ? Standing.NEW : Standing.UPGRADING;
  return { ...move, changes: { standing, ...move.changes } };
}

function stepOf(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  switch (record.step) {
    case Step.INSPECT:
    case Step.DRAIN:
      return drain(record, facts);
    case Step.RELEASE:
      return release(record, facts);
    default:
      return afterDrain(record, facts);
  }
}

function drain(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  const isLate = elapsedMs(record, facts) > facts.drainMs;
  const isGivenUp = !isSameImage(record.target, facts.wanted) || isLocked(facts.turn) ||
    record.boot !== facts.boot;
  if (isGivenUp || isLate && !isUp(facts)) return goTo(Step.RELEASE, facts);
  if (!isUp(facts)) {
    return { changes: { obstacle: "the machine does not answer" }, retryAfterMs: LOOK_AGAIN_MS };
  }
  // The pods of a node that is not ready never end, and the upgrade may be its cure.
  if (record.ill && !isWell(facts.live)) return goTo(Step.INSTALL, facts);
  const isBlocked = isLate && record.obstacle !== "";
  if (isBlocked && facts.rebootsAnyway) return goTo(Step.INSTALL, facts);
  const error = isBlocked
    ? `the node cannot be drained: ${record.obstacle}; make room for the pods, or stop them ` +
      'with their node by "batuta ctl cluster upgrade --reboot-anyway"'
    : "";
  return calling(record.step === Step.INSPECT ? "inspect" : "drain", record, { error });
}

function afterDrain(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  const { seen, live, boot } = facts;
  const { step, installed, target = facts.wanted } = record;
  const isInMaintenance = live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (seen === undefined || !(installed === undefined ? isInMaintenance : isUp(facts))) {
    return away(record, facts);
  }
  // Some machines keep their key over a reboot.
  if (boot !== record.boot || shows(seen, target) && !shows(seen, installed)) {
    if (installed !== undefined) {
      return step === Step.RECOVER ? recover(record, seen, facts) : goTo(Step.RECOVER, facts);
    }
    return goTo(Step.NONE, facts, {
      failure: shows(seen, target) ? "" : wentBack(identify(seen), target),
    });
  }
  const isLate = elapsedMs(record, facts) > REBOOT_MS;
  if (step === Step.INSTALL || step === Step.REBOOT) {
    const error = isLate && record.obstacle !== ""
      ? `the machine does not go on: ${record.obstacle}; restart it`
      : "";
    return calling(step === Step.INSTALL ? "install" : "reboot", record, { error });
  }
  return isLate ? goTo(Step.REBOOT, facts) : { changes: {}, retryAfterMs: LOOK_AGAIN_MS };
}

function away(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  const awayMs = elapsedMs(record, facts);
  if (facts.turn.machineLock !== undefined && awayMs > SKIPPED_MS) {
    return { changes: { standing: Standing.LOCKED }, isSkipped: true };
  }
  if (awayMs <= LOST_MS) return { changes: {}, retryAfterMs: LOOK_AGAIN_MS };
  const error = `the machine is not back since ${new Date(facts.nowMs - awayMs).toISOString()}: ` +
    `bring it back, or ${
      facts.turn.joinsEtcd ? "" : "lock it or "
    }take it out of the cluster to go on without it`;
  // What it died of is not what the others are to get.
  const isSkipped = !isSameImage(record.target, facts.wanted);
  return {
    changes: { error, ...(isSkipped ? { standing: Standing.AWAY } : {}) },
    isSkipped,
    ...(record.error === error ? {} : { call: "readLog" }),
  };
}

function recover(record: MachineUpgradeSpec, seen: Seen, facts: UpgradeFacts): Move {
  const { live, wanted } = facts;
  const { target = wanted } = record;
  const installed = identify(seen, target, record.installed);
  const hasTarget = isSameImage(installed, target);
  const backMs = elapsedMs(record, facts);
  const end = (failure: string, call: UpgradeCall): Move => ({
    ...goTo(Step.RELEASE, facts, {
      installed,
      failure,
      adopted: false,
      hasFallback: hasTarget,
      log: [],
    }),
    ...(failure === "" ? {} : { call }),
  });
  if (isWell(live) || record.ill && backMs > CONVALESCENCE_MS || !hasTarget && backMs > LOST_MS) {
    return end(hasTarget ? "" : wentBack(installed, target), "readLogBefore");
  }
  const isUndone = !isSameImage(target, wanted) && !isSameImage(installed, wanted) &&
    facts.isDecided && !isLocked(facts.turn);
  if (isUndone && backMs > CONVALESCENCE_MS && facts.whyUnfit() === undefined) {
    // It keeps its slot: nobody else leaves before it has got what may cure it.
    return goTo(Step.INSTALL, facts, { installed, target: wanted, boot: facts.boot });
  }
  const obstacle = (live?.status?.unmetConditions ?? []).map(({ name, reason }) =>
    `${name}: ${reason}`
  ).join("; ");
  if (backMs > (facts.turn.machineLock === undefined ? LOST_MS : SKIPPED_MS)) {
    return end(
      `the machine does not get ready with ${target.version} (${obstacle}): mend it, or undo the change`,
      "readLog",
    );
  }
  return { changes: { obstacle, error: "" }, retryAfterMs: LOOK_AGAIN_MS };
}

function release(record: MachineUpgradeSpec, facts: UpgradeFacts): Move {
  const isUntidy = record.cordoned || record.hasFallback && isWell(facts.live);
  if (isUntidy && elapsedMs(record, facts) < SKIPPED_MS) return calling("tidy", record);
  return goTo(Step.NONE, facts, { rounds: record.rounds + 1, boot: "" });
}
