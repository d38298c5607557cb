// SPDX-License-Identifier: AGPL-3.0-or-later

/** Delivers the outbox of one target in order, and retries with backoff. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../base/clock.ts";
import { CodedError, detailOf, formatError } from "../../base/errors.ts";
import { createKeyedLock } from "../../base/keyed_lock.ts";
import type { Logger } from "../../base/log.ts";
import { backoffMs } from "../../base/retry.ts";
import { newUlid } from "../../base/ulid.ts";
import {
  type NotificationAlertSpecSchema,
  type NotificationMessageSpec,
  NotificationMessageSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { TEST_EVENT } from "../../resources/notifications/events.ts";
import type { Outbox, StoredMessage } from "./outbox.ts";
import type { Send, Target } from "./send/delivery.ts";

/** The dependencies that all senders share. */
export interface SenderOptions {
  readonly send: Send;
  readonly clock: Clock;
  readonly log: Logger;
  /** Counts attempts and dropped messages. */
  readonly count: (target: string, result: "delivered" | "failed" | "dropped") => void;
}

const BACKOFF = { initialMs: 2_000, maximumMs: 5 * 60_000 };
const MAX_RETRY_AFTER_MS = 3_600_000;
/** Alertmanager forgets its alerts when it restarts, so firing alerts are repeated. */
const REPEAT_MS = 60_000;
/** After this many failures, the messages behind a rejected message are tried. */
const ATTEMPTS_BEFORE_SKIP = 3;
const MAX_SKIPPED = 5;

/** The delivery loop of one target. */
export class Sender {
  readonly #options: SenderOptions;
  readonly #name: string;
  readonly #target: Target;
  readonly #outbox: Outbox;
  readonly #stop = new AbortController();
  /** Keeps a test message and the loop from writing the status at once. */
  readonly #turns = createKeyedLock(1);
  readonly #running: Promise<void>;
  #pause = new AbortController();
  #failures = 0;
  /** Not sent again while the state store cannot delete it. */
  #deliveredId = "";

  constructor(options: SenderOptions, name: string, target: Target, outbox: Outbox) {
    this.#options = options;
    this.#name = name;
    this.#target = target;
    this.#outbox = outbox;
    this.#running = this.#run();
  }

  /** Sends new messages now, unless the target is failing. */
  wake(): void {
    if (this.#failures === 0) this.#pause.abort();
  }

  /** Aborts the current attempt; its message stays in the outbox. */
  async stop(): Promise<void> {
    this.#stop.abort();
    this.#pause.abort();
    await this.#running;
    await this.#turns("status", () => Promise.resolve());
  }

  /** Sends a test message without the outbox. If it arrives, the outbox is retried at once. */
  async test(): Promise<void> {
    const nowMs = this.#options.clock.nowMs();
    const subjects = [{ id: this.#name, name: this.#name, message: "the target works" }];
    const alert = { key: TEST_EVENT, event: TEST_EVENT, status: "event", count: 1, subjects };
    const warning = await this.#attempt(messageOf([{ ...alert, startsMs: nowMs }], nowMs));
    this.#pause.abort();
    if (warning !== undefined) throw new CodedError("failedPrecondition", warning);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      this.#pause = new AbortController();
      let waitMs: number;
      try {
        waitMs = await this.#step();
        this.#failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        // A message that was added during the attempt must not shorten the backoff.
        this.#pause = new AbortController();
        waitMs = this.#backOff(error);
      }
      if (waitMs > 0) await this.#options.clock.sleep(waitMs, this.#pause.signal);
    }
  }

  #backOff(error: unknown): number {
    const attempt = ++this.#failures;
    this.#options.log.warn("notification not delivered", { id: this.#name, attempt, error });
    const askedMs = Math.min(Number(detailOf(error, "retryAfterMs")) || 0, MAX_RETRY_AFTER_MS);
    return Math.max(askedMs, backoffMs(attempt, BACKOFF));
  }

  /** Sends one message, and returns the time until the next step. */
  async #step(): Promise<number> {
    const maySkip = this.#failures >= ATTEMPTS_BEFORE_SKIP;
    const messages = this.#outbox.oldest(maySkip ? 1 + MAX_SKIPPED : 1);
    if (messages.length === 0) {
      await this.#repeatFiringAlerts();
      return this.#outbox.oldest(1).length > 0 ? 0 : REPEAT_MS;
    }
    for (const [index, message] of messages.entries()) {
      try {
        if (message.spec.id !== this.#deliveredId) await this.#attempt(message.spec);
      } catch (error) {
        if (detailOf(error, "isRejected") === true && index + 1 < messages.length) continue;
        throw error;
      }
      this.#deliveredId = message.spec.id;
      await this.#drop(messages.slice(0, index));
      await this.#outbox.remove(message);
      break;
    }
    return 0;
  }

  /** The target accepts other messages, so it will never accept these. */
  async #drop(rejected: readonly StoredMessage[]): Promise<void> {
    for (const message of rejected) {
      await this.#outbox.remove(message);
      this.#options.count(this.#name, "dropped");
      this.#options.log.warn("rejected notification dropped", { id: this.#name });
      await this.#turns(
        "status",
        () => this.#outbox.updateStatus({ dropped: this.#outbox.status.dropped + 1 }),
      );
    }
  }

  async #repeatFiringAlerts(): Promise<void> {
    if (this.#target.settings.type !== "alertmanager") return;
    const firing = [...this.#outbox.reported().values()].filter(({ status }) =>
      status === "firing"
    );
    if (firing.length === 0) return;
    await this.#attempt(messageOf(firing, this.#options.clock.nowMs()), { isRepeat: true });
  }

  /** Sends a message, and stores the result. Returns the warning of a partial delivery. */
  async #attempt(message: NotificationMessageSpec, { isRepeat = false } = {}) {
    const { send, clock, count } = this.#options;
    const [outbox, { signal }] = [this.#outbox, this.#stop];
    const save = (fields: () => Parameters<Outbox["updateStatus"]>[0]): Promise<void> =>
      this.#turns("status", async () => {
        if (!signal.aborted) await outbox.updateStatus(fields());
      }).catch((error) => this.#options.log.warn("notification status not stored", { error }));
    const warning = await send(this.#target, message, signal).catch(async (error) => {
      if (!signal.aborted) count(this.#name, "failed");
      const failure = { failedMs: clock.nowMs(), error: formatError(error) };
      await save(() => ({ ...failure, failures: outbox.status.failures + 1 }));
      throw error;
    });
    if (isRepeat && outbox.status.failures === 0) return warning;
    count(this.#name, "delivered");
    const partial = warning === undefined ? {} : { failedMs: clock.nowMs(), error: warning };
    await save(() => ({ ...partial, deliveredMs: clock.nowMs(), failures: 0 }));
    return warning;
  }
}

type AlertFields = MessageInitShape<typeof NotificationAlertSpecSchema>;

function messageOf(alerts: AlertFields[], createdMs: number) {
  const id = `msg_${newUlid(createdMs)}`;
  return create(NotificationMessageSpecSchema, { id, createdMs, alerts });
}
