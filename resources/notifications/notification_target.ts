// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NotificationTargetConfigSchema } from "../../proto/gen/batuta/notification_pb.ts";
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
