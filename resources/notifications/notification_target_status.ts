// SPDX-License-Identifier: AGPL-3.0-or-later

/** The delivery status of a notification target. @module */

import { defineResource } from "../../cosi/resource.ts";
import {
  type NotificationTargetInfo,
  NotificationTargetStatusSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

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
