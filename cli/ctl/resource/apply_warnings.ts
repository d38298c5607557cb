// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warnings that `batuta ctl apply` prints before it writes. @module */

import { fromBinary } from "@bufbuild/protobuf";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { whyScheduleIsOff } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";

/** Warns of a backup interval that has no effect. On the wire, `enabled: false` equals no value. */
export function warnOfDisabledBackups({ metadata, protoSpec }: ResourceDraft): void {
  if (metadata.type !== Cluster.type) return;
  const warning = whyScheduleIsOff(fromBinary(Cluster.schema, protoSpec));
  if (warning) console.error(`batuta: cluster ${JSON.stringify(metadata.id)}: ${warning}`);
}
