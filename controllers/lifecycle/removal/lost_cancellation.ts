// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds a removal that was canceled after the server's state was saved. @module */

import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { hasListenedSince, type Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type PendingRemoval,
  showsCancellation,
} from "../../../resources/kubernetes/pending_removal.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import type { MachineNode } from "../../rollout/disruption/machine_node.ts";

/**
 * Reads the machine's Node. An API that does not answer holds only a removal from before the server's
 * start, because no other can come from a snapshot. So a dead cluster's machines can still be removed.
 */
export async function findLostCancellation(
  pending: Resource<typeof PendingRemoval> | undefined,
  node: MachineNode | undefined,
  { kubernetes, signal, ...moment }: Moment & {
    readonly kubernetes: Pick<KubernetesApi, "listNodes">;
    readonly signal: AbortSignal;
  },
): Promise<Reason | undefined> {
  if (pending?.spec.isCanceled !== false || node === undefined || node.isShared) return undefined;
  try {
    const nodes = await kubernetes.listNodes(node.cluster, { signal, name: node.name });
    const labels = nodes.find(({ name }) => name === node.name)?.labels ?? {};
    return showsCancellation(labels, pending.spec, moment.nowMs)
      ? RemovalReason.RemovalWasCanceled()
      : undefined;
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    if (hasListenedSince(moment, Number(pending.spec.startedMs), Infinity)) return undefined;
    return RemovalReason.RemovalBlocked(
      "this removal is older than the server's start, and only its Node can show that it was not " +
        `canceled since: ${formatError(error)}; to go on without Kubernetes, cancel the removal ` +
        "and request it again",
    );
  }
}
