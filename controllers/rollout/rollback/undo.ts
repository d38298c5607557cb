// SPDX-License-Identifier: AGPL-3.0-or-later

/** When the server may undo a change by itself, by a rollback or by an automatic revert. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";

/** The state of the cluster and the server. */
export interface UndoFacts {
  /** The cluster is paused or locked. */
  readonly isHeld: boolean;
  readonly startedMs: number;
  readonly nowMs: number;
}

/** The interval at which a failure that is not due is checked again, in ms. */
export const UNDO_POLL_MS = 5_000;
/** After a server start, a machine has this long to show that it has recovered, in ms. */
const OBSERVE_MS = 60_000;

/** Whether a machine fails now, on evidence. A timeout proves nothing about the change. */
export function isProven({ configSha256, evidence }: HealthGateFailureSpec): boolean {
  return configSha256 !== "" && evidence !== Evidence.TIMEOUT;
}

/** Whether a failure has lasted for `delayMs`, and this server has seen it. */
export function isUndoDue(
  { detected }: HealthGateFailureSpec,
  { isHeld, startedMs, nowMs }: UndoFacts,
  delayMs = 0,
): boolean {
  return !isHeld && nowMs >= instantMs(detected) + delayMs &&
    (instantMs(detected) >= startedMs || nowMs >= startedMs + OBSERVE_MS);
}
