// SPDX-License-Identifier: AGPL-3.0-or-later

/** Silences and their statuses. @module */

import { defineResource } from "../../cosi/resource.ts";
import {
  NotificationSilenceConfigSchema,
  NotificationSilenceStatusSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { writableFor } from "../access.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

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
