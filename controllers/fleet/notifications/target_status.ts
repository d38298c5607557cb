// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fills the outbox of each notification target from periodic scans of the state, and delivers it.
 * Without a target, nothing is scanned.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type FactsOf, onDemand, one, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { refOf, type Resource, type SpecOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { credentialId, valueForCa } from "../../../resources/config/credentials.ts";
import {
  NotificationMessage,
  NotificationSilence,
  NotificationTarget,
  NotificationTargetStatus,
} from "../../../resources/notifications/notifications.ts";
import {
  acceptsEvent,
  activeSilences,
  secretIdsOf,
  settingsOf,
  type Target,
  targetOf,
  urlOf,
} from "../../../resources/notifications/settings.ts";
import { NotificationReason } from "../../../resources/reasons/notification.ts";
import { findUnobserved, OBSERVED_SOURCES } from "../../shared/observed.ts";
import { attempt, deliver, type DeliveryPorts, type DeliveryRun } from "./delivery.ts";
import type { Scan } from "../alerts/scan.ts";
import { keyOf } from "./findings.ts";
import type { Outbox } from "./outbox.ts";
import { AlertPlanner } from "./planner.ts";

/** The dependencies of notifications. */
export interface NotificationPorts extends DeliveryPorts {
  readonly scan: Scan;
  /** Whether the controllers have checked every resource since the start. */
  readonly isResynced: () => boolean;
  readonly outboxOf: (target: string) => Outbox;
  /** Deletes what the server has stored for a deleted target. */
  release(target: string): Promise<void>;
}

const INPUTS = {
  current: one(NotificationTargetStatus),
  test: one(NotificationMessage),
  silences: every(NotificationSilence),
  observed: OBSERVED_SOURCES,
  secrets: unread(every(ConfigSecret)),
  state: onDemand(ConfigSecret),
};

type Facts = FactsOf<typeof INPUTS> & { readonly nowMs: number };

interface Round extends Pick<DeliveryRun, "status"> {
  readonly settings: Target["settings"];
  /** `undefined` while its secrets are missing or invalid. */
  readonly target: Target | undefined;
}

/** Scans follow the target's delay, within these limits. */
const SCAN_INTERVAL = { leastMs: 1_000, mostMs: 10_000 };
const JOINED_KEY = keyOf({ event: "MachineJoined", cluster: "" });

export function targetStatusController(ports: NotificationPorts): Controller {
  const { clock, outboxOf, scan } = ports;
  const memory = new Map<string, { planner: AlertPlanner; last: DeliveryRun["last"] }>();
  let [observedMs, resyncedMs] = [Infinity, Infinity];
  return defineController({
    name: "notifications.TargetController",
    actsWhileReadOnly: true,
    primary: NotificationTarget,
    inputs: INPUTS,
    output: NotificationTargetStatus,
    isEager: true,
    gather: async (_target, reader) => {
      const nowMs = clock.nowMs();
      if (observedMs > nowMs && (await findUnobserved(reader)).length === 0) observedMs = nowMs;
      if (resyncedMs > nowMs && ports.isResynced()) resyncedMs = nowMs;
      return { nowMs };
    },
    plan: planRound,
    act: async ({ metadata: { id } }, { settings, target, status }, { facts, signal }) => {
      const [outbox, { sinceMs }] = [outboxOf(id), status];
      const { planner, last } = memory.get(id) ?? { planner: new AlertPlanner(), last: {} };
      memory.set(id, { planner, last });
      await outbox.recover();
      const reported = outbox.reported();
      const joinedMs = Math.max(sinceMs, reported.get(JOINED_KEY)?.cursorMs ?? 0);
      const observation = await scan(acceptsEvent(settings, "MachineJoined") ? joinedMs : Infinity);
      const silences = activeSilences(facts.silences, facts.nowMs)
        .filter(({ target }) => target === "" || target === id);
      const alerts = planner.plan({
        observation,
        settings,
        sinceMs,
        silences,
        reported,
        observedMs,
        resyncedMs,
      });
      await outbox.record(alerts.record);
      await outbox.add(alerts.send, observation.nowMs);

      const run = target && { ...ports, id, target, outbox, status, last, signal };
      if (facts.test && facts.test.spec.id !== status.testId) {
        const isDelivered = run && await attempt(run, facts.test.spec) === "delivered";
        status.testId = facts.test.spec.id;
        status.testError = isDelivered ? "" : status.error;
      } else if (run) await deliver(run);
      // A changed status requeues the target, which then sends its next messages.
      return { ...status, queued: outbox.size };
    },
    finalize: async ({ metadata: { id } }) => {
      memory.delete(id);
      await outboxOf(id).clear();
      await ports.release(id);
    },
  });
}

/** Identifies the settings of a target and the versions of its secrets. */
export function revisionOf(spec: SpecOf<typeof NotificationTarget>, state: Facts["state"]): string {
  const versions = secretIdsOf(spec).map((id) =>
    state.peek(refOf(ConfigSecret, id))?.metadata.version
  );
  return createHash("sha256").update(JSON.stringify([spec, versions])).digest("hex").slice(0, 16);
}

function planRound(
  { metadata, spec }: Resource<typeof NotificationTarget>,
  { current, state, nowMs }: Facts,
): Plan<typeof NotificationTargetStatus, Round> {
  const settings = settingsOf(spec);
  const revision = revisionOf(spec, state);
  const status = { ...create(NotificationTargetStatus.schema, current?.spec), revision };
  if (current?.spec.revision !== revision) {
    status.sinceMs = nowMs;
    status.failures = status.retryMs = 0;
  }
  let target: Round["target"];
  let waiting: Reason | false = status.failures > 0 &&
    NotificationReason.NotificationDeliveryFailed(metadata.id, status.error);
  try {
    target = targetOf(
      spec,
      (name) =>
        valueForCa(
          peekResource(state, ConfigSecret, credentialId(urlOf(spec), name))?.spec,
          spec.ca,
        ),
    );
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    status.error = formatError(error);
    Object.assign(status, { failures: 1, failedMs: status.sinceMs });
    waiting = NotificationReason.NotificationTargetInvalid(metadata.id, status.error);
  }
  const { leastMs, mostMs } = SCAN_INTERVAL;
  const intervalMs = Math.max(leastMs, Math.min(mostMs, 1000 * (settings.delaySeconds ?? 0)));
  return {
    kind: "write",
    spec: {},
    action: { settings, target, status },
    // The targets wake together, and share one scan.
    retryAfterMs: intervalMs - nowMs % intervalMs,
    ...waiting && { waiting },
  };
}
