// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `etcdBackup` section of the server configuration. @module */

import { key, optionalKey, section } from "../../lib/lang/config/schema.ts";
import {
  parseIntegerInRange,
  parseOneOf,
  parseSize,
  parseText,
  parseTimeSpan,
} from "../../lib/lang/config/values.ts";
import { recoveryKeys, schedule } from "./keys.ts";

function kept(fallback: number, doc: string) {
  return key({ syntax: "number", fallback, doc, parse: parseIntegerInRange(0, 100_000) });
}

/** The section `etcdBackup`. */
export const ETCD_BACKUP = section({
  folder: optionalKey({
    syntax: "path",
    doc:
      "Directory for backups. Once an S3 bucket is set, new backups go there, and those in the directory stay restorable.",
    parse: parseText,
  }),
  s3Addressing: key({
    syntax: "path, virtualHosted",
    fallback: "path",
    doc: "Whether S3 requests name the bucket in the path or in the host name.",
    parse: parseOneOf(["path", "virtualHosted"]),
  }),
  recoveryKeys: recoveryKeys(
    "Public age keys whose owners can decrypt etcd backups without the server.",
  ),
  defaultInterval: schedule(
    "6h",
    "Backup interval of every cluster that has no schedule of its own.",
  ),
  minimumInterval: key({
    syntax: "duration",
    fallback: "1h",
    doc: "Shortest backup interval that a cluster may set.",
    parse: parseTimeSpan(1000, 'at least "1s"'),
  }),
  bytesPerSecond: optionalKey({
    syntax: "size",
    doc: "Bandwidth limit for all etcd backups together.",
    parse: parseSize,
  }),
  keepAfterDeletion: key({
    syntax: "duration",
    fallback: "720h",
    doc:
      "How long the etcd backup encryption key of a deleted cluster is kept. The backup files are never deleted.",
    parse: parseTimeSpan(1000, 'at least "1s"'),
  }),
  keep: section({
    last: kept(24, "Number of newest backups to keep per cluster. At least one is always kept."),
    daily: kept(7, "Number of daily backups to keep."),
    weekly: kept(4, "Number of weekly backups to keep."),
    monthly: kept(6, "Number of monthly backups to keep."),
  }),
});
