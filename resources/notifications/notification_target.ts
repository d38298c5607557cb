// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NotificationTargetSpecSchema } from "../../proto/gen/batuta/notification_pb.ts";

/** A receiver of notifications, with its credentials; the ID is the target's name. */
export const NotificationTarget = defineResource({
  type: "NotificationTargets.batuta.altlinux.org",
  namespace: "default",
  schema: NotificationTargetSpecSchema,
  writer: "server/notifications/notifier.ts",
  access: "hidden",
  display: { sensitive: true },
});
