// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the dependencies and the metrics of notifications. @module */

import { Counter } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import { createScan, type Scan } from "../../controllers/fleet/alerts/scan.ts";
import { Outbox } from "../../controllers/fleet/notifications/outbox.ts";
import type { NotificationPorts } from "../../controllers/fleet/notifications/target_status.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import type { NotificationTargetStatusSpec } from "../../proto/gen/batuta/notification_pb.ts";
import { NotificationTargetStatus } from "../../resources/notifications/notifications.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import { createSend } from "../services/notifications/send.ts";
import { releaseTarget } from "../services/notifications/service.ts";
import { readOpenProblems } from "../view/explain/open_problems.ts";
import type { Context } from "./context.ts";
import { sharedFleet } from "./fleet.ts";
import { expiriesOf } from "./fleet_metrics.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";

/** Creates a scan of the server's state for events. */
export function scanOf(context: Context, state: StateCore): Scan {
  const [fleet, expiries] = [sharedFleet(context, state), expiriesOf(context, state)];
  const problems = () => readOpenProblems({ state, fleet, clock: systemClock });
  return createScan({ state, fleet: () => fleet({}), problems, expiries, clock: systemClock });
}

/** Messages link to the web interface at `url`. */
export function notificationPorts(
  context: Context,
  state: StateCore,
  url: string,
  isResynced: () => boolean,
): NotificationPorts {
  const { log, registry } = context;
  const deliveries = new Counter({
    name: "batuta_notification_deliveries_total",
    help:
      "Attempts to send a notification (delivered, failed), and rejected messages that were dropped",
    labelNames: ["target", "result"],
    registers: [registry],
  });
  const gauge = (
    name: string,
    help: string,
    valueOf: (status: NotificationTargetStatusSpec) => number,
  ) =>
    scrapedGauge(registry, {
      name,
      help,
      labelNames: ["target"],
    }, (add) => {
      for (const { metadata, spec } of listResources(state, NotificationTargetStatus)) {
        add(valueOf(spec), metadata.id);
      }
    });
  gauge(
    "batuta_notification_outbox_messages",
    "Notifications that a target has not accepted yet",
    ({ queued }) => queued,
  );
  gauge(
    "batuta_notification_target_failing",
    "1 if the last attempt to send a notification to a target failed",
    ({ failures }) => Number(failures > 0),
  );
  return {
    clock: systemClock,
    scan: scanOf(context, state),
    isResynced,
    send: createSend(url, systemClock),
    outboxOf: (target) => new Outbox(deferring(state), target),
    release: (target) => releaseTarget(state, target),
    report: (id, result, error) => {
      deliveries.inc({ target: id, result });
      if (result === "failed") log.warn("notification not delivered", { id, error });
      if (result === "dropped") log.warn("rejected notification dropped", { id });
    },
  };
}
