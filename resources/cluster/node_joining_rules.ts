// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the machines that a MachineSetNode adds to a cluster: its own, and its replacement. @module */

import type { MachineSetNodeSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { MachineRestoreCheck, whyNotAddable } from "../backup/restore_check.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER } from "../labels.ts";
import { whyOutOfReach } from "../machine/can_install.ts";
import { MachineStatus } from "../machine/machine.ts";
import type { Rule } from "../rules.ts";
import { talosOf } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { isImporting } from "./adoption.ts";
import { Cluster } from "./cluster.ts";

/** Refuses a machine that is unknown since a server restore, or cannot get the cluster's Talos. */
export const checkJoining: Rule<typeof MachineSetNodeSpecSchema> = (
  { verb, metadata, stored },
  refuse,
  { find },
) => {
  const cluster = find(Cluster, metadata.labels[LABEL_CLUSTER] ?? "");
  if (isImporting(cluster?.metadata)) return;
  const successor = metadata.annotations[ANNOTATION_REPLACE];
  const joining = [
    ...verb === "create" ? [metadata.id] : [],
    ...successor && successor !== stored?.metadata.annotations[ANNOTATION_REPLACE]
      ? [successor]
      : [],
  ];
  const offered = cluster && find(OfferedTalosVersion, cluster.spec.talosVersion);
  for (const id of joining) {
    const [check, status] = [find(MachineRestoreCheck, id), find(MachineStatus, id)];
    // The plan would describe the disks that the machine had at the time of the backup.
    const problem = check
      ? whyNotAddable(check.spec)
      : status && offered && whyOutOfReach(status, talosOf(offered));
    if (problem) refuse(`machine ${id}`, problem);
  }
};
