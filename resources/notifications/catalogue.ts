// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import {
  NotificationAlert,
  NotificationMessage,
  NotificationSilence,
  NotificationSilenceStatus,
  NotificationTarget,
  NotificationTargetStatus,
} from "./notifications.ts";

/** The resource types of notifications. */
export const NOTIFICATION_TYPES: readonly ResourceType[] = [
  NotificationAlert,
  NotificationMessage,
  NotificationSilence,
  NotificationSilenceStatus,
  NotificationTarget,
  NotificationTargetStatus,
];
