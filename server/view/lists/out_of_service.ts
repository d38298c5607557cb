// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the clusters that lack only machines that are out of service. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { StateReader } from "../../../lib/cosi/remote/allowed_reads.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { lacksOnlyPlannedAbsences } from "../../../resources/cluster/member_state.ts";

/** The names of the serving clusters whose machines are all healthy or out of service, but not all healthy. */
export async function findOnlyOutOfService(
  state: StateReader,
  statuses: readonly Resource<typeof ClusterStatus>[],
): Promise<string[]> {
  const candidates = statuses.filter(({ spec }) => !spec.ready && spec.kubernetesAPIReady);
  const found = await Promise.all(candidates.map(async (status) => {
    const { id } = status.metadata;
    const members = await findResources(
      state,
      ClusterMachineStatus,
      selectionOf({ [LABEL_CLUSTER]: id }),
    );
    return lacksOnlyPlannedAbsences(status, members) ? [id] : [];
  }));
  return found.flat();
}
