// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NotificationAlertSpecSchema } from "../../proto/gen/batuta/notification_pb.ts";

/** An alert as it was last reported to a target; the ID is `<target>/<alert key>`. */
export const NotificationAlert = defineResource({
  type: "NotificationAlerts.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationAlertSpecSchema,
  writer: "controllers/notifications/outbox.ts",
  access: "hidden",
});
