// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a pause or a closed maintenance window blocks disruptive changes, and until when.
 *
 * Callers check before a disruption starts. A change that has started on a machine is finished,
 * because half a change is worse than one that outlasts its window.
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

/** A pause or a closed maintenance window. */
export interface Hold {
  readonly kind: "pause" | "window";
  readonly blocker: Reason;
  /** When disruptive changes may start again; `undefined` if a user must act first. */
  readonly untilMs: number | undefined;
  /** The delay before the caller should check again. */
  readonly retryAfterMs: number;
}

/** The maximum retry delay, because timers do not account for clock changes or host suspension. */
const LONGEST_RETRY_MS = 5 * 60_000;

/**
 * Returns the pause or closed window that blocks disruptive changes, or `undefined` if none does.
 */
export function findHold(
  maintenance: ClusterMaintenanceSpec | undefined,
  nowMs: number,
): Hold | undefined {
  if (maintenance === undefined) return undefined;
  const { pause } = maintenance;
  const pauseEndMs = pause?.until === undefined ? Infinity : timestampMs(pause.until);
  if (pause !== undefined && nowMs < pauseEndMs) {
    const isEndless = pauseEndMs === Infinity;
    const blocker = RolloutReason.ClusterPaused(
      isEndless ? undefined : printTime(pauseEndMs),
      pause.reason,
    );
    return {
      kind: "pause",
      blocker,
      untilMs: isEndless ? undefined : firstOpenMs(maintenance, pauseEndMs),
      retryAfterMs: Math.min(pauseEndMs - nowMs, LONGEST_RETRY_MS),
    };
  }
  const untilMs = firstOpenMs(maintenance, nowMs);
  if (untilMs === nowMs) return undefined;
  const blocker = RolloutReason.OutsideMaintenanceWindow(
    untilMs === undefined ? undefined : printTime(untilMs),
  );
  return {
    kind: "window",
    blocker,
    untilMs,
    retryAfterMs: Math.min((untilMs ?? Infinity) - nowMs, LONGEST_RETRY_MS),
  };
}

/** Like {@linkcode findHold}, for one machine, which a pause can exempt. */
export function findMachineHold(
  maintenance: ClusterMaintenanceSpec | undefined,
  machine: string,
  nowMs: number,
): Hold | undefined {
  if (!maintenance?.pause?.except.includes(machine)) return findHold(maintenance, nowMs);
  const { pause: _, ...others } = maintenance;
  return findHold(others, nowMs);
}

/** Like {@linkcode findHold}, for auto-repair, which can be exempt from maintenance windows. */
export function findRepairHold(
  maintenance: ClusterMaintenanceSpec | undefined,
  nowMs: number,
): Hold | undefined {
  const hold = findHold(maintenance, nowMs);
  return hold?.kind === "window" && maintenance?.repair?.outsideWindows ? undefined : hold;
}

/**
 * After a state restore, blocks even a change that has started: until the machine has been read, and
 * until the pause of the restore has ended. That pause has no end time and no exceptions.
 */
export function findRestoreHold(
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

function firstOpenMs(
  { windows, openUntil }: ClusterMaintenanceSpec,
  fromMs: number,
): number | undefined {
  if (windows.length === 0) return fromMs;
  if (openUntil !== undefined && fromMs < timestampMs(openUntil)) return fromMs;
  const starts = windows.flatMap((window) => findOpening(window, fromMs)?.fromMs ?? []);
  return starts.length === 0 ? undefined : Math.max(fromMs, Math.min(...starts));
}
