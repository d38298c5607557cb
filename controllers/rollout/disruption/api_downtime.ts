// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the outage of the Kubernetes API that the reboot of an only control plane causes. @module */

import type { Labelled } from "../../../lib/cosi/inputs.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { whyDown } from "../../safety/evidence/why_down.ts";

/** Whether the only control plane of a worker's cluster is down for an operation, and is expected back. */
export async function isApiOrderedDown(
  { metadata: { labels: own } }: Labelled,
  reader: Reader<typeof ClusterMachineStatus>,
  nowMs: number,
): Promise<boolean> {
  if (LABEL_CONTROL_PLANE_ROLE in own) return false;
  const labels = { [LABEL_CLUSTER]: own[LABEL_CLUSTER] ?? "", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const [only, ...others] = await reader.list(ClusterMachineStatus, { labels });
  return only !== undefined && others.length === 0 && whyDown(only.spec, nowMs) === "ordered";
}
