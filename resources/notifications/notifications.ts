// SPDX-License-Identifier: AGPL-3.0-or-later

/** Notification targets, silences, alerts and queued messages. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  NotificationAlertSpecSchema,
  NotificationMessageSpecSchema,
  NotificationSilenceConfigSchema,
  NotificationSilenceStatusSpecSchema,
  NotificationTargetConfigSchema,
  type NotificationTargetInfo,
  NotificationTargetStatusSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { writableFor } from "../access.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** A receiver of notifications; the ID is the target's name. */
export const NotificationTarget = defineResource({
  type: "NotificationTargets.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationTargetConfigSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writableFor(NotificationTargetConfigSchema, "notifications.TargetController"),
});

/** The last delivery and the last failure of a notification target; the ID is its name. */
export const NotificationTargetStatus = defineResource({
  type: "NotificationTargetStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationTargetStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Queued", jsonPath: "{.queued}" }, {
      name: "Failures",
      jsonPath: "{.failures}",
    }],
  },
});

/** The word that the CLI and the web UI show for a target. */
export function deliveryStateOf({ status, isFull }: NotificationTargetInfo) {
  if (isFull) return "outbox full";
  if (status?.failures) return "failing";
  return status?.deliveredMs ? "working" : "untested";
}

/** Suppresses matching notifications until its end time. */
export const NotificationSilence = defineResource({
  type: "NotificationSilences.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationSilenceConfigSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writableFor(NotificationSilenceConfigSchema, "notifications.TargetController"),
});

/** Whether the silence with the same ID is active, and when it ends. */
export const NotificationSilenceStatus = defineResource({
  type: "NotificationSilenceStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationSilenceStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Active", jsonPath: "{.active}" }, {
      name: "Ends",
      jsonPath: "{.ends}",
    }],
  },
});

/** An alert as it was last reported to a target; the ID is `<target>/<alert key>`. */
export const NotificationAlert = defineResource({
  type: "NotificationAlerts.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationAlertSpecSchema,
  writer: "controllers/fleet/notifications/outbox.ts",
  access: "hidden",
});

/** A message in a target's outbox; the ID is `<target>/<sequence number>`, or `<target>` for a test. */
export const NotificationMessage = defineResource({
  type: "NotificationMessages.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationMessageSpecSchema,
  writer: "controllers/fleet/notifications/outbox.ts",
  access: "hidden",
});
