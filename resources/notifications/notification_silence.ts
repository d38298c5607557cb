// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NotificationSilenceSpecSchema } from "../../proto/gen/batuta/notification_pb.ts";

/** Suppresses matching notifications until its end time. */
export const NotificationSilence = defineResource({
  type: "NotificationSilences.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationSilenceSpecSchema,
  writer: "server/notifications/silences.ts",
  access: "hidden",
});
