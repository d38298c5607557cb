// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the drains that are blocked because an operation has taken another machine down. @module */

import type { Labelled } from "../../../lib/cosi/inputs.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { whyDown } from "../../safety/evidence/why_down.ts";

/**
 * Whether a blocked drain waits for a machine that is expected back: the only control plane, or for
 * a PodDisruptionBudget any machine, because its pods count against that.
 */
export async function awaitsOrderedReturn(
  { metadata: { labels: own } }: Labelled,
  blockerCode: string,
  reader: Reader<typeof ClusterMachineStatus>,
  nowMs: number,
): Promise<boolean> {
  const ofCluster = { [LABEL_CLUSTER]: own[LABEL_CLUSTER] ?? "" };
  if (blockerCode === RemovalReason.DrainBlockedByPDB.code) {
    const members = await reader.list(ClusterMachineStatus, { labels: ofCluster });
    return members.some(({ spec }) => !spec.isRemoved && whyDown(spec, nowMs) === "ordered");
  }
  if (LABEL_CONTROL_PLANE_ROLE in own) return false;
  const labels = { ...ofCluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const [only, ...others] = await reader.list(ClusterMachineStatus, { labels });
  return only !== undefined && others.length === 0 && whyDown(only.spec, nowMs) === "ordered";
}
