// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * When a machine is back from a change of its configuration.
 *
 * Until then its status says that it is settling, and others of its set wait for it.
 *
 * @module
 */

import type { Resource } from "../../cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import {
  ANNOTATION_RETURNED_SLOT,
  ANNOTATION_SETTLING,
  ANNOTATION_WANTS_SLOT,
} from "../../resources/labels.ts";
import type { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { controlPlaneWatchMsOf } from "../../resources/maintenance/timings.ts";
import { isLocked, type Turn } from "../rollout/turn.ts";
import type { LiveStatus } from "../talos/live_status.ts";

/** What the return of a machine shows in. */
export interface ReturnFacts {
  /** The key of the present boot. */
  readonly boot: string;
  readonly live: LiveStatus | undefined;
  readonly turn: Turn;
  readonly maintenance?: Resource<typeof ClusterMaintenance> | undefined;
  readonly nowMs: number;
}

/** What is left of a change in the status of a machine. */
interface Return {
  readonly annotations: Readonly<Record<string, string>>;
  readonly preRebootBootId: string;
  readonly waiting?: string;
  readonly retryAfterMs?: number;
}

/** A machine that was not well before its change is given so long to become it, in ms. */
const CONVALESCENCE_MS = 60_000;
/** A machine that said it would reboot and still runs after so long will not, in ms. */
const REBOOT_MS = 120_000;
/** A machine that is locked is not waited for after so long, in ms; others need less to reboot. */
const SKIPPED_MS = 120_000;
/** A machine that is away for so long may not come back at all, in ms. */
const LOST_MS = 15 * 60_000;
/** Until a machine is looked at again whose time may run out, in ms. */
const LOOK_AGAIN_MS = 10_000;

/** Whether a machine runs and lacks nothing. */
export function isWell(live: LiveStatus | undefined): boolean {
  return live?.stage === Stage.MACHINE_STAGE_RUNNING && live.status?.ready === true;
}

/** Whether others have gone on without a machine that is well again: its slot no longer counts. */
export function wasPassedOver(settling: string | undefined, { live, turn }: ReturnFacts): boolean {
  return (settling === "skipped" || settling === "lost") && !isLocked(turn) && isWell(live);
}

/** Gives the slot back once the machine is back, or will not be told anything by it. */
export function planReturn(
  { metadata, spec: { preRebootBootId } }: Resource<typeof ClusterMachineConfigStatus>,
  facts: ReturnFacts,
): Return {
  // The wish for a slot is renewed by each plan that still has it.
  const { [ANNOTATION_SETTLING]: settling, [ANNOTATION_WANTS_SLOT]: _, ...annotations } =
    metadata.annotations;
  const { slot } = facts.turn;
  const atRest = {
    annotations: slot === undefined
      ? annotations
      : { ...annotations, [ANNOTATION_RETURNED_SLOT]: String(slot.number) },
    preRebootBootId: "",
  };
  if (settling === undefined || wasPassedOver(settling, facts)) return atRest;
  // The status was last written when the machine was told.
  const toldMs = metadata.updated === undefined
    ? 0
    : facts.nowMs - Number(metadata.updated.seconds) * 1000;
  const waiting = whyNotBack(preRebootBootId, toldMs, facts);
  if (waiting === undefined) return atRest;
  return {
    annotations: { ...annotations, [ANNOTATION_SETTLING]: absenceOf(settling, toldMs, facts) },
    preRebootBootId,
    waiting,
    retryAfterMs: LOOK_AGAIN_MS,
  };
}

/** How others may see a machine that is away: see {@linkcode ANNOTATION_SETTLING}. */
function absenceOf(before: string, toldMs: number, { live, turn }: ReturnFacts): string {
  if (live !== undefined && turn.machineLock === undefined) return "";
  // Writing it down begins another count.
  if (isLocked(turn) && (before !== "" || toldMs > SKIPPED_MS)) return "skipped";
  return before !== "" || toldMs > LOST_MS ? "lost" : "";
}

function whyNotBack(
  rebootsFrom: string,
  toldMs: number,
  { boot, live, maintenance, turn: { slot, joinsEtcd } }: ReturnFacts,
): string | undefined {
  if (live === undefined) {
    return "the machine has taken its configuration and its API does not answer yet: " +
      `bring it back, or ${joinsEtcd ? "" : "lock it or "}take it out of the cluster ` +
      "to go on without it";
  }
  const { stage, status } = live;
  const isUp = stage === Stage.MACHINE_STAGE_RUNNING || stage === Stage.MACHINE_STAGE_BOOTING;
  if (rebootsFrom === boot && !(isUp && toldMs > REBOOT_MS)) {
    return "the machine reboots with its new configuration";
  }
  if (isWell(live)) {
    return joinsEtcd && rebootsFrom === "" && toldMs < controlPlaneWatchMsOf(maintenance?.spec)
      ? "the machine has its new configuration and is watched for what it breaks"
      : undefined;
  }
  if (isUp && slot?.wasWell === false && toldMs > CONVALESCENCE_MS) return undefined;
  const unmet = (status?.unmetConditions ?? []).map(({ name, reason }) => `${name}: ${reason}`);
  const details = unmet.length === 0 ? "" : ` (${unmet.join("; ")})`;
  return `the machine has its new configuration and is not ready yet${details}`;
}
