// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the members that a CA rotation would have to await for days. @module */

import { ctl } from "../../lib/base/shell.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { ClusterMachineStatus } from "../cluster/cluster_machine.ts";
import { isPlannedAbsence, memberStateOf } from "../cluster/member_state.ts";
import { LABEL_CONNECTED } from "../labels.ts";

/** Names the first such member and its remedy. A rotation blocks upgrades, so it does not begin then. */
export function describeAbsentMember(
  members: readonly Resource<typeof ClusterMachineStatus>[],
): string | undefined {
  for (const member of members) {
    const { id, labels } = member.metadata;
    if (isPlannedAbsence(member)) {
      return `machine ${id} is out of service: run "${
        ctl("machine", "return-to-service", id)
      }", or remove it from the cluster`;
    }
    if (memberStateOf(member) === "departed" && !(LABEL_CONNECTED in labels)) {
      return `machine ${id} is disconnected and awaits its reset: bring it back, or run "${
        ctl("machine", "release", id)
      }"`;
    }
  }
  return undefined;
}
