// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NotificationMessageSpecSchema } from "../../proto/gen/batuta/notification_pb.ts";

/** A message in a target's outbox; the ID is `<target>/<sequence number>`, or `<target>` for a test. */
export const NotificationMessage = defineResource({
  type: "NotificationMessages.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationMessageSpecSchema,
  writer: "controllers/notifications/outbox.ts",
  access: "hidden",
});
