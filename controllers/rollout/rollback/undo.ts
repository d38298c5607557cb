// SPDX-License-Identifier: AGPL-3.0-or-later

/** When the server may undo a change by itself, by a rollback or by an automatic revert. @module */

import { hasListenedSince, listenedMs, type Moment } from "../../../lib/base/listening.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";

/** The state of the cluster and the server. */
export interface UndoFacts extends Moment {
  /** The cluster is paused or locked. */
  readonly isHeld: boolean;
}

/** The interval at which a failure that is not due is checked again, in ms. */
export const UNDO_POLL_MS = 5_000;
/** After a start or a stall of the server, a machine has this long to show that it has recovered, in ms. */
const OBSERVE_MS = 60_000;

/** Whether a machine fails now, on evidence. A timeout or an uncertain failure proves nothing about the change. */
export function isProven({ configSha256, evidence, isUncertain }: HealthGateFailureSpec): boolean {
  return configSha256 !== "" && evidence !== Evidence.TIMEOUT && !isUncertain;
}

/** Whether a failure has lasted for `delayMs`, and this server has seen it. */
export function isUndoDue(
  { detected }: HealthGateFailureSpec,
  facts: UndoFacts,
  delayMs = 0,
): boolean {
  const sinceMs = instantMs(detected);
  const isSeen = hasListenedSince(facts, sinceMs, OBSERVE_MS) ||
    listenedMs(facts, sinceMs) >= OBSERVE_MS;
  return !facts.isHeld && facts.nowMs >= sinceMs + delayMs && isSeen;
}
