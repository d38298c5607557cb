// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the next attempt to deliver a message to a target, and notes the result. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { detailOf, formatError } from "../../../lib/base/errors.ts";
import { backoffMs } from "../../../lib/base/retry.ts";
import type { CallOptions } from "../../../lib/cosi/plan.ts";
import type {
  NotificationMessageSpec,
  NotificationTargetStatusSpec,
} from "../../../proto/gen/batuta/notification_pb.ts";
import type { Target } from "../../../resources/notifications/settings.ts";
import { messageOf, type Outbox } from "./outbox.ts";

/**
 * Makes one attempt. Returns a warning if only some recipients were accepted.
 *
 * An error contains no credentials. Its detail `isRejected` says that the target refused the
 * message's content, and `retryAfterMs` how long it asked to wait.
 */
export type Send = (
  target: Target,
  message: NotificationMessageSpec,
  signal: AbortSignal,
) => Promise<string | undefined>;

/** The dependencies of deliveries. */
export interface DeliveryPorts {
  readonly send: Send;
  readonly clock: Clock;
  /** Counts and logs attempts and dropped messages. */
  readonly report: (
    id: string,
    result: "delivered" | "failed" | "dropped",
    error?: unknown,
  ) => void;
}

/** One reconcile of a target. The functions of this module change `status` and `last`. */
export interface DeliveryRun extends DeliveryPorts, CallOptions {
  readonly id: string;
  readonly target: Target;
  readonly outbox: Outbox;
  readonly status: NotificationTargetStatusSpec;
  /** Kept in memory, so that nothing is sent again while the state store refuses writes. */
  readonly last: { deliveredId?: string; repeatedMs?: number };
}

const BACKOFF = { initialMs: 2_000, maximumMs: 5 * 60_000 };
const MAX_RETRY_AFTER_MS = 3_600_000;
/** Alertmanager forgets its alerts when it restarts, so firing alerts are repeated. */
const REPEAT_MS = 60_000;
/** After this many failures, the messages behind a rejected message are tried. */
const ATTEMPTS_BEFORE_SKIP = 3;
const MAX_SKIPPED = 5;
const BATCH_MS = 1_000;

/** Sends one message. A success ends the backoff. */
export async function attempt(
  run: DeliveryRun,
  message: NotificationMessageSpec,
  isRepeat = false,
) {
  const { id, clock, status, signal, last } = run;
  if (message.id === last.deliveredId) return "delivered";
  try {
    const warning = await run.send(run.target, message, signal);
    last.deliveredId = message.id;
    if (isRepeat && status.failures === 0) return "delivered";
    run.report(id, "delivered");
    Object.assign(status, { deliveredMs: clock.nowMs(), failures: 0, retryMs: 0 });
    if (warning === undefined) return "delivered";
    Object.assign(status, { failedMs: clock.nowMs(), error: warning });
    return "partial";
  } catch (error) {
    signal.throwIfAborted();
    run.report(id, "failed", error);
    const askedMs = Math.min(Number(detailOf(error, "retryAfterMs")) || 0, MAX_RETRY_AFTER_MS);
    Object.assign(status, { failedMs: clock.nowMs(), error: formatError(error) });
    status.retryMs = status.failedMs + Math.max(askedMs, backoffMs(++status.failures, BACKOFF));
    return detailOf(error, "isRejected") === true ? "rejected" : "failed";
  }
}

/** Sends the outbox in order until a message fails, or until the next scan is due. */
export async function deliver(run: DeliveryRun): Promise<void> {
  const endMs = run.clock.nowMs() + BATCH_MS;
  do await deliverNext(run); while (
    run.status.failures === 0 && run.outbox.oldest(1).length > 0 && run.clock.nowMs() < endMs
  );
}

async function deliverNext(run: DeliveryRun): Promise<void> {
  const { outbox, status, last } = run;
  const nowMs = run.clock.nowMs();
  // A clock that was set back must not prolong the backoff.
  if (nowMs >= status.failedMs && nowMs < status.retryMs) return;
  const messages = outbox.oldest(status.failures >= ATTEMPTS_BEFORE_SKIP ? 1 + MAX_SKIPPED : 1);
  for (const [index, message] of messages.entries()) {
    const result = await attempt(run, message.spec);
    if (result === "rejected") continue;
    if (result === "failed") return;
    // The target accepts other messages, so it will never accept these.
    for (const rejected of messages.slice(0, index)) {
      await outbox.remove(rejected);
      run.report(run.id, "dropped");
      status.dropped++;
    }
    return await outbox.remove(message);
  }
  if (outbox.size > 0 || run.target.settings.type !== "alertmanager") return;
  if (Math.abs(nowMs - (last.repeatedMs ?? 0)) < REPEAT_MS) return;
  last.repeatedMs = nowMs;
  const firing = [...outbox.reported().values()].filter(({ status }) => status === "firing");
  if (firing.length > 0) await attempt(run, messageOf(firing, nowMs), true);
}
