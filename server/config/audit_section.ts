// SPDX-License-Identifier: AGPL-3.0-or-later

/** The keys of the audit log. @module */

import { key, optionalKey, section } from "../../lang/config/schema.ts";
import {
  parseDatabasePath,
  parseFlag,
  parseSize,
  parseTimeSpan,
} from "../../lang/config/values.ts";

/** Below this the file's own pages would leave no room for events. */
const SMALLEST_BYTES = 1 << 20;

/** The section `audit`. */
export const AUDIT = section({
  enabled: key({
    syntax: "true, false",
    fallback: true,
    doc: "Whether changes and accesses are recorded.",
    parse: parseFlag,
  }),
  path: optionalKey({
    syntax: "path",
    doc: "File of the audit log. Without it: `state-audit.sqlite` for a state in `state.sqlite`, " +
      "likewise beside `machineStore.path` for one in etcd, and no file for one in memory.",
    parse: parseDatabasePath,
  }),
  retention: key({
    syntax: "duration",
    fallback: "720h",
    doc: "How long events are kept.",
    parse: parseTimeSpan(1, "above zero"),
  }),
  maximumSize: key({
    syntax: "size",
    fallback: "1GiB",
    doc: "How large the file gets; the oldest events go first.",
    parse(value) {
      const size = parseSize(value);
      return "ok" in size && size.ok < SMALLEST_BYTES ? { rule: 'must be at least "1MiB"' } : size;
    },
  }),
});
