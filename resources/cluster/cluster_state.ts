// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives the state of a cluster for metrics and notifications. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_WAS_READY } from "../labels.ts";
import type { Cluster } from "./cluster.ts";
import type { ClusterStatus } from "./cluster_statuses.ts";

/** All states. They are published as label values. */
export const CLUSTER_STATES = ["ready", "not_ready", "creating", "scaling", "deleting"] as const;

/** A scaling cluster whose Kubernetes API is down is `not_ready`, unless it is new. */
export function clusterStateOf(
  { metadata }: Resource<typeof Cluster>,
  status: Resource<typeof ClusterStatus> | undefined,
): (typeof CLUSTER_STATES)[number] {
  if (metadata.phase !== "running") return "deleting";
  if (status === undefined) return "creating";
  const { ready, phase, kubernetesAPIReady } = status.spec;
  if (ready) return "ready";
  if (!(ANNOTATION_WAS_READY in status.metadata.annotations)) return "creating";
  return phase !== Phase.RUNNING && kubernetesAPIReady ? "scaling" : "not_ready";
}
