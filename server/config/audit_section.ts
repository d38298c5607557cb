// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `audit` section of the server configuration. @module */

import { key, optionalKey, section } from "../../lib/lang/config/schema.ts";
import {
  parseDatabasePath,
  parseFlag,
  parseSize,
  parseTimeSpan,
} from "../../lib/lang/config/values.ts";

/** Below this size, the database's own overhead would leave no room for events. */
const SMALLEST_BYTES = 1 << 20;

/** The section `audit`. */
export const AUDIT = section({
  enabled: key({
    syntax: "true, false",
    fallback: true,
    doc: "Records the audit log and the change history.",
    parse: parseFlag,
  }),
  path: optionalKey({
    syntax: "path",
    doc: "Audit log file. Default: next to the state file (`state-audit.sqlite`), or next to " +
      "`machineStore.path` with etcd. With a state in memory, the audit log has no file either.",
    parse: parseDatabasePath,
  }),
  retention: key({
    syntax: "duration",
    fallback: "720h",
    doc: "Retention of audit events, the change history and the events of `ctl events`.",
    parse: parseTimeSpan(1, "above zero"),
  }),
  maximumSize: key({
    syntax: "size",
    fallback: "1GiB",
    doc: "Size limit of the audit log. The oldest events are deleted first.",
    parse(value) {
      const size = parseSize(value);
      return "ok" in size && size.ok < SMALLEST_BYTES ? { rule: 'must be at least "1MiB"' } : size;
    },
  }),
});
