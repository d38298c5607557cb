// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads whether a machine needs its repair now. Its stored status lags behind: it still says "not
 * ready" for a moment after the machine has reconnected.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import type { FinalCheckContext } from "../../rollout/disruption/final_check.ts";
import {
  decideCondition,
  isServing,
  readConditionEvidence,
} from "../../safety/evidence/condition.ts";
import { findKubernetesTarget, ownApiServer } from "../../shared/kubernetes_target.ts";

/**
 * - `broken`: the machine or its cluster reports a lasting failure. Only this allows a replacement.
 * - `degraded`: it serves Kubernetes, but another service fails. A reboot may help.
 * - `failing`: it reports a failure that has just begun, as in every boot.
 * - `silent`: the server cannot reach it, and Kubernetes does not show that it is down.
 */
export type RepairCondition = "broken" | "degraded" | "failing" | "silent" | "ready";

type Status = Resource<typeof ClusterMachineStatus>;

export async function readRepairCondition(
  status: Status,
  context: FinalCheckContext,
): Promise<RepairCondition> {
  const { ports, reader, signal } = context;
  const evidence = await readConditionEvidence(ports, status, reader, signal);
  const { live } = evidence;
  const lacksOwnApi = isServing(live) && await isOwnApiDown(status, context);
  const { kind } = decideCondition({ ...evidence, lacksOwnApi }, {}, ports.clock.nowMs());
  if (kind === "broken") return kind;
  if (kind === "unknown") return live === undefined ? "silent" : "failing";
  return live?.stage === Stage.MACHINE_STAGE_RUNNING && live.status?.ready ? "ready" : "degraded";
}

/** Talos is ready while it has no static pod at all, so a control plane's API server is asked. */
async function isOwnApiDown(
  { metadata: { labels }, spec }: Status,
  { ports, reader, signal }: FinalCheckContext,
): Promise<boolean> {
  const cluster = LABEL_CONTROL_PLANE_ROLE in labels &&
    await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
  if (!cluster) return false;
  const own = ownApiServer(cluster, spec.managementAddress);
  return !(await ports.kubernetes.health(own, { signal })).isReady;
}
