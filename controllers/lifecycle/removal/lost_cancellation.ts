// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds a removal that was canceled after the server's state was saved. @module */

import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type PendingRemoval,
  showsCancellation,
} from "../../../resources/kubernetes/pending_removal.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import type { MachineNode } from "../../rollout/disruption/machine_node.ts";

/**
 * Reads the machine's Node. An API that does not answer holds nothing here: the guards have passed
 * without it only for a broken machine, whose removal may be what brings the API back.
 */
export async function findLostCancellation(
  pending: Resource<typeof PendingRemoval> | undefined,
  node: MachineNode | undefined,
  { kubernetes, nowMs, signal }: {
    readonly kubernetes: Pick<KubernetesApi, "listNodes">;
    readonly nowMs: number;
    readonly signal: AbortSignal;
  },
): Promise<Reason | undefined> {
  if (pending?.spec.isCanceled !== false || node === undefined || node.isShared) return undefined;
  const nodes = await kubernetes.listNodes(node.cluster, { signal, name: node.name })
    .catch((error) => {
      if (codeOf(error) === undefined || signal.aborted) throw error;
      return [];
    });
  const labels = nodes.find(({ name }) => name === node.name)?.labels ?? {};
  return showsCancellation(labels, pending.spec, nowMs)
    ? RemovalReason.RemovalWasCanceled()
    : undefined;
}
