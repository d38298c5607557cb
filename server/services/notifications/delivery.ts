// SPDX-License-Identifier: AGPL-3.0-or-later

/** The types that all ways of sending share. @module */

import type { NotificationMessageSpec } from "../../../proto/gen/batuta/notification_pb.ts";
import type { Target } from "../../../resources/notifications/settings.ts";

/** One attempt to deliver a message. */
export interface Delivery extends Target {
  readonly message: NotificationMessageSpec;
  /** The advertised URL of the server's API. */
  readonly serverUrl: string;
  readonly nowMs: number;
}

/** The host name or IP address of a URL, without the brackets of IPv6. */
export function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[(.*)\]$/, "$1");
}
