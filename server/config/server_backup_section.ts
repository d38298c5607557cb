// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `serverBackup` section of the server configuration. @module */

import { optionalKey, section } from "../../lib/lang/config/schema.ts";
import { parseTimeSpan } from "../../lib/lang/config/values.ts";
import { recoveryKeys } from "./keys.ts";

/** Backups of the server's own state. `etcdBackup` sets their location and retention. */
export const SERVER_BACKUP = section({
  interval: optionalKey({
    syntax: "duration",
    doc: "How often the server backs up its state, configuration and keys, to the location and " +
      "with the retention of `etcdBackup`. If unset, it does so only on request.",
    parse: parseTimeSpan(1000, 'at least "1s"'),
  }),
  recoveryKeys: recoveryKeys(
    "Public age keys that open the server's backups, as the state key does. Their owners can " +
      "read the secrets of all clusters.",
  ),
});
