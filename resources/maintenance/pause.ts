// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored form of a pause, which clusters, rollouts, staged upgrades and git sources share. @module */

import { create } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import {
  type MaintenancePause,
  MaintenancePauseSchema,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import type { PauseDetails } from "../reasons/rollout.ts";

/** Stands for a pause that was stored without an author, a reason or an end. */
export const ENDLESS_PAUSE: MaintenancePause = create(MaintenancePauseSchema);

/** When a pause ends; never without an end time. */
export function endMsOf({ until }: MaintenancePause): number {
  return until === undefined ? Infinity : timestampMs(until);
}

/** A pause asks no question, so it never ends before an existing pause of its target. */
export function extendPause(
  existing: MaintenancePause | undefined,
  pause: MaintenancePause,
  nowMs: number,
): MaintenancePause {
  if (existing === undefined || endMsOf(existing) <= nowMs) return pause;
  const keepsReason = pause.reason === "" && existing.reason !== "" && !existing.isAutomatic;
  return {
    ...pause,
    ...keepsReason && { reason: existing.reason, author: existing.author },
    ...endMsOf(existing) > endMsOf(pause) && { until: existing.until },
  };
}

/** The arguments of the reason of a pause. */
export function detailsOf({ until, reason, author }: MaintenancePause): PauseDetails {
  return [until && printTime(timestampMs(until)), reason, author];
}

/** Formats a time in UTC, to the second. */
export function printTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}
