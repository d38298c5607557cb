// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a notification target receives nothing. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of notification targets. */
export const NotificationReason = defineReasons({
  NotificationTargetInvalid: {
    severity: "blocked",
    message: (target: string, problem: string) => `notification target "${target}": ${problem}`,
    description: "The target's secret is missing, or does not fit its type. Messages are queued.",
    remedies: [
      step("Set the secret with `ctl secret set`, or correct the NotificationTarget.", NO_LOSS),
    ],
  },
  NotificationDeliveryFailed: {
    severity: "blocked",
    message: (target: string, error: string) => `notification target "${target}": ${error}`,
    description: "The last attempt to send to the target failed. Messages are queued and retried.",
    remedies: [
      step("Correct the receiver or the target, and run `ctl notification test NAME`.", NO_LOSS),
    ],
  },
});
