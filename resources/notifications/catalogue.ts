// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../cosi/resource.ts";
import { NotificationAlert } from "./notification_alert.ts";
import { NotificationMessage } from "./notification_message.ts";
import { NotificationSilence, NotificationSilenceStatus } from "./notification_silence.ts";
import { NotificationTarget } from "./notification_target.ts";
import { NotificationTargetStatus } from "./notification_target_status.ts";

/** The resource types of notifications. */
export const NOTIFICATION_TYPES: readonly ResourceType[] = [
  NotificationAlert,
  NotificationMessage,
  NotificationSilence,
  NotificationSilenceStatus,
  NotificationTarget,
  NotificationTargetStatus,
];
