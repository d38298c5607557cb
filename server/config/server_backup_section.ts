// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `serverBackup` section of the server configuration. @module */

import { section } from "../../lib/lang/config/schema.ts";
import { recoveryKeys, schedule } from "./keys.ts";

/** Backups of the server's own state. `etcdBackup` sets their location and retention. */
export const SERVER_BACKUP = section({
  interval: schedule(
    "1h",
    "How often the server backs up its state, configuration and keys, to the location and " +
      "with the retention of `etcdBackup`.",
  ),
  recoveryKeys: recoveryKeys(
    "Public age keys that open the server's backups, as the state key does. Their owners can " +
      "read the secrets of all clusters.",
  ),
});
