// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the clusters that lack only machines that are out of service. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { outOfServiceOf } from "../../../resources/maintenance/out_of_service.ts";

/** The names of the serving clusters whose machines are all healthy or out of service, but not all healthy. */
export async function findOnlyOutOfService(
  state: State,
  statuses: readonly Resource<typeof ClusterStatus>[],
): Promise<string[]> {
  const serving = statuses.filter(({ spec }) =>
    !spec.ready && spec.phase === Phase.RUNNING && spec.kubernetesAPIReady
  );
  if (serving.length === 0) return [];
  const requests = await findResources(state, DisruptionRequest).catch((error) => {
    if (codeOf(error) === "permissionDenied" || codeOf(error) === "notFound") return [];
    throw error;
  });
  const members = await Promise.all(
    requests.filter(outOfServiceOf).map(({ metadata }) =>
      findResource(state, ClusterMachineStatus, metadata.id)
    ),
  );
  const down = Map.groupBy(
    members.filter((member) => member?.spec.ready === false),
    (member) => member?.metadata.labels[LABEL_CLUSTER],
  );
  return serving.filter(({ metadata, spec: { machines } }) =>
    machines && down.get(metadata.id)?.length === machines.total - machines.healthy
  ).map(({ metadata }) => metadata.id);
}
