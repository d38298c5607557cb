// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The stored side of one target: its messages, and the alerts that it was sent.
 *
 * A message is stored before its alerts are recorded as reported, and is sent only afterwards. A
 * crash between any two writes therefore neither loses a message nor creates it twice.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { newUlid } from "../../../lib/base/ulid.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  decoded,
  listResources,
  putResource,
  removeResource,
  selectionOf,
} from "../../../lib/cosi/typed.ts";
import {
  NotificationAlertSpecSchema,
  type NotificationMessageSpec,
  NotificationMessageSpecSchema,
} from "../../../proto/gen/batuta/notification_pb.ts";
import {
  EVENT_SEVERITIES,
  TEST_EVENT,
  UPGRADE_OUTCOMES,
  urgencyOf,
} from "../../../resources/notifications/events.ts";
import {
  NotificationAlert,
  NotificationMessage,
} from "../../../resources/notifications/notifications.ts";
import type { Alert } from "./findings.ts";

/** A message in an outbox. */
export type StoredMessage = Resource<typeof NotificationMessage>;

/** Messages in the outbox of a notification target. @limit Server */
export const MAX_MESSAGES = 1_000;
const MAX_OUTBOX_BYTES = 16 << 20;
/** Well below the largest value that etcd stores. */
const MAX_MESSAGE_BYTES = 512 << 10;
/** The subjects that one message lists, besides the first of each alert. */
const MAX_SUBJECTS = 100;
const LABEL_TARGET = "batuta.altlinux.org/notification-target";

/** A message with a new ID. */
export function messageOf(alerts: Alert[], createdMs: number): NotificationMessageSpec {
  return create(NotificationMessageSpecSchema, {
    id: `msg_${newUlid(createdMs)}`,
    createdMs,
    alerts,
  });
}

/** The outbox of one target. Only one caller at a time may add messages. */
export class Outbox {
  readonly #state: StateCore;
  readonly #target: string;
  readonly #labels: Readonly<Record<string, string>>;

  constructor(state: StateCore, target: string) {
    this.#state = state;
    this.#target = target;
    this.#labels = { [LABEL_TARGET]: target };
  }

  get #stored() {
    return this.#state.snapshot(NotificationMessage, selectionOf(this.#labels));
  }

  /** The number of messages. */
  get size(): number {
    return this.#stored.length;
  }

  /** Whether no message may be added. */
  get isFull(): boolean {
    const stored = this.#stored;
    return stored.length >= MAX_MESSAGES ||
      stored.reduce((sum, { protoSpec }) => sum + protoSpec.length, 0) >= MAX_OUTBOX_BYTES;
  }

  /** The oldest messages that may be sent. */
  oldest(count: number): StoredMessage[] {
    return this.#stored.slice(0, count).map((raw) => decoded(NotificationMessage, raw))
      .filter(({ spec }) => spec.recorded);
  }

  /** The alerts as they were last reported, by key. */
  reported(): Map<string, Alert> {
    const alerts = listResources(this.#state, NotificationAlert, this.#labels);
    return new Map(alerts.map(({ spec }) => [spec.key, spec]));
  }

  /** Adds the alerts in as few messages as possible. Those that find no room stay unreported. */
  async add(alerts: readonly Alert[], nowMs: number): Promise<void> {
    for (const some of split(alerts)) {
      if (this.isFull) return;
      const last = this.#stored.at(-1)?.metadata.id.slice(this.#target.length + 1);
      await putResource(this.#state, NotificationMessage, {
        id: `${this.#target}/${String(Number(last ?? 0) + 1).padStart(12, "0")}`,
        labels: this.#labels,
        spec: messageOf(some, nowMs),
      });
      await this.recover();
    }
  }

  /** Records the alerts of the newest message, unless that is done. Call it before planning. */
  async recover(): Promise<void> {
    const raw = this.#stored.at(-1);
    const last = raw && decoded(NotificationMessage, raw);
    if (last === undefined || last.spec.recorded) return;
    await this.record(last.spec.alerts);
    await putResource(this.#state, NotificationMessage, {
      id: last.metadata.id,
      labels: this.#labels,
      spec: { ...last.spec, recorded: true },
    });
  }

  /** Stores alerts as reported, and deletes those that have ended. */
  async record(alerts: readonly Alert[]): Promise<void> {
    await Promise.all(alerts.map((spec) => {
      const id = `${this.#target}/${spec.key}`;
      return spec.status === "resolved" || UPGRADE_OUTCOMES.includes(spec.event)
        ? removeResource(this.#state, NotificationAlert, id)
        : putResource(this.#state, NotificationAlert, { id, labels: this.#labels, spec });
    }));
  }

  /** Deletes a message. */
  remove({ metadata }: StoredMessage): Promise<void> {
    return removeResource(this.#state, NotificationMessage, metadata.id);
  }

  /** Deletes all messages and alerts. */
  async clear(): Promise<void> {
    await removeResource(this.#state, NotificationMessage, this.#target);
    for (const type of [NotificationMessage, NotificationAlert]) {
      const stored = this.#state.snapshot(type, selectionOf(this.#labels));
      await Promise.all(stored.map(({ metadata }) => this.#state.destroy(metadata)));
    }
  }

  /** Stores a test message, which is sent before all others. Returns its ID. */
  async requestTest(nowMs: number): Promise<string> {
    const id = this.#target;
    const subjects = [{ id, name: id, message: "the target works" }];
    const alert = { key: TEST_EVENT, event: TEST_EVENT, status: "event", count: 1, subjects };
    const spec = messageOf(
      [create(NotificationAlertSpecSchema, { ...alert, startsMs: nowMs })],
      nowMs,
    );
    await putResource(this.#state, NotificationMessage, { id, spec });
    return spec.id;
  }
}

/** Orders alerts by urgency, shortens their lists of subjects, and splits them by size. */
function* split(alerts: readonly Alert[]): Generator<Alert[]> {
  const rank = ({ status, event }: Alert): number =>
    urgencyOf(event) - (status === "resolved" ? EVENT_SEVERITIES.length : 0);
  let some: Alert[] = [];
  let bytes = 0;
  const share = 1 +
    Math.floor(MAX_SUBJECTS / (alerts.filter(({ count }) => count > 1).length || 1));
  for (const whole of alerts.toSorted((a, b) => rank(b) - rank(a) || b.count - a.count)) {
    const alert = { ...whole, subjects: whole.subjects.slice(0, share) };
    const size = toBinary(NotificationAlertSpecSchema, alert).length;
    if (some.length > 0 && bytes + size > MAX_MESSAGE_BYTES) {
      yield some;
      [some, bytes] = [[], 0];
    }
    some.push(alert);
    bytes += size;
  }
  if (some.length > 0) yield some;
}
