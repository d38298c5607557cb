// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes whether a silence is active. One that has ended stays, or git would create it again. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { outside } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import {
  NotificationSilence,
  NotificationSilenceStatus,
} from "../../../resources/notifications/notifications.ts";
import { silenceOf } from "../../../resources/notifications/settings.ts";

/** A timer cannot wait for months. */
const DAY_MS = 86_400_000;

export function silenceStatusController({ clock }: { readonly clock: Clock }): Controller {
  return defineController({
    name: "notifications.SilenceController",
    primary: NotificationSilence,
    inputs: { nowMs: outside(() => clock.nowMs()) },
    output: NotificationSilenceStatus,
    keepsPrimary: false,
    plan: (silence, { nowMs }): Plan<typeof NotificationSilenceStatus> => {
      const { endsMs } = silenceOf(silence);
      const spec = { active: nowMs < endsMs, ends: printTime(endsMs) };
      return {
        kind: "write",
        spec,
        ...spec.active && { retryAfterMs: Math.min(endsMs - nowMs, DAY_MS) },
      };
    },
  });
}
