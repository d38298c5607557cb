// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the control planes whose API servers the load balancer lists. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { staysInCluster } from "../../resources/cluster/member_state.ts";
import { LABEL_CONNECTED } from "../../resources/labels.ts";

type ControlPlane = Resource<typeof ClusterMachineStatus>;

/**
 * An API server whose member has left etcd accepts requests and never answers, so a leaving machine
 * is listed only if no other is ready. One whose member is being defragmented stalls, and is listed
 * only if no other listed machine is connected.
 */
export function listBalancedControlPlanes(
  controlPlanes: readonly ControlPlane[],
  defragmented: string | undefined,
): readonly ControlPlane[] {
  const staying = controlPlanes.filter(staysInCluster);
  const serving = staying.some(({ spec }) => spec.ready) ? staying : controlPlanes;
  const others = serving.filter(({ metadata }) => metadata.id !== defragmented);
  return others.some(({ metadata }) => LABEL_CONNECTED in metadata.labels) ? others : serving;
}
