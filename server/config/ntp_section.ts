// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `ntp` section of the server configuration. @module */

import { section } from "../../lib/lang/config/schema.ts";
import { bind, flag } from "./keys.ts";

/** The built-in time server. */
export const NTP = section({
  enabled: flag(false, "Serves the time of the server's host to machines, over SNTP."),
  bindAddress: bind(
    "0.0.0.0:123",
    "UDP listen address of the time server. Talos can query only port 123.",
  ),
});
