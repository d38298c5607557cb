// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes when the maintenance windows of a cluster are open. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { nextCronMs } from "../../lib/lang/cron.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type {
  ClusterMaintenanceSpec,
  MaintenanceWindow,
} from "../../proto/gen/batuta/maintenance_pb.ts";

/** The occurrence of a maintenance window that contains `nowMs`, or else its next occurrence. */
export function findOpening(
  { cron, duration, timeZone }: MaintenanceWindow,
  nowMs: number,
): { readonly fromMs: number; readonly toMs: number } | undefined {
  const lengthMs = (parseDuration(duration) ?? 0) * 1000;
  const fromMs = nextCronMs(cron, timeZone.trim() || "UTC", nowMs - lengthMs);
  return fromMs === undefined ? undefined : { fromMs, toMs: fromMs + lengthMs };
}

/** The last two results, for now and for the end of a pause: the scheduler asks for every machine. */
const OPENINGS = new WeakMap<
  MaintenanceWindow[],
  { fromMs: number; openMs: number | undefined }[]
>();

/** The first time from `fromMs` on at which a window is open. */
export function firstOpenMs(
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
